//! Converts an `UploadRefusal` to and from its wire format.

use crate::UploadRefusal;
use quorate_proto::peer::v1::{PluginRefused, plugin_refused::Kind};

/// Limits the length of a cause, because it comes from a peer and is written to the local log.
const CAUSE_CHARACTERS_MAX: usize = 500;

impl UploadRefusal {
    pub(crate) fn to_wire(&self) -> PluginRefused {
        let (kind, message) = match self {
            Self::Busy => (Kind::Busy, ""),
            Self::TooLarge(cause) => (Kind::TooLarge, cause.as_str()),
            Self::Damaged(cause) => (Kind::Damaged, cause.as_str()),
            Self::Invalid(cause) => (Kind::Invalid, cause.as_str()),
            Self::Storage(cause) => (Kind::Storage, cause.as_str()),
            Self::Protocol(cause) => (Kind::Protocol, cause.as_str()),
        };
        PluginRefused { kind: kind.into(), message: message.chars().take(CAUSE_CHARACTERS_MAX).collect() }
    }

    pub(super) fn from_wire(refused: &PluginRefused) -> Self {
        let cause: String = refused.message.chars().take(CAUSE_CHARACTERS_MAX).collect();
        match Kind::try_from(refused.kind).unwrap_or_default() {
            Kind::Busy => Self::Busy,
            Kind::TooLarge => Self::TooLarge(cause),
            Kind::Damaged => Self::Damaged(cause),
            Kind::Invalid => Self::Invalid(cause),
            Kind::Storage => Self::Storage(cause),
            Kind::Protocol => Self::Protocol(cause),
            Kind::Unspecified => {
                Self::Protocol(format!("refused for a reason that this version does not know: {cause}"))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusals_round_trip() {
        let cause = || "a cause".to_owned();
        for refusal in [
            UploadRefusal::Busy,
            UploadRefusal::TooLarge(cause()),
            UploadRefusal::Damaged(cause()),
            UploadRefusal::Invalid(cause()),
            UploadRefusal::Storage(cause()),
            UploadRefusal::Protocol(cause()),
        ] {
            assert_eq!(UploadRefusal::from_wire(&refusal.to_wire()), refusal);
        }
    }

    #[test]
    fn unknown_refusal_kind_keeps_its_cause() {
        let refused = PluginRefused { kind: i32::MAX, message: "a cause".to_owned() };
        let refusal = UploadRefusal::from_wire(&refused);
        assert!(
            matches!(&refusal, UploadRefusal::Protocol(why) if why.ends_with("does not know: a cause")),
            "{refusal:?}"
        );
    }
}
