//! The reasons for which a JWT is not accepted, and the masking of JWTs in text.

/// The check that a JWT failed. It contains no part of the JWT, so it is safe to log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JwtRefusal {
    #[error("it is malformed, or lacks one of the claims `iss`, `aud`, `sub` and `exp`")]
    Malformed,
    #[error("it exceeds 8 KiB, its subject exceeds 255 bytes, or its selected claims exceed 1 KiB")]
    Size,
    #[error("its issuer (`iss`) is not registered, or was deleted or replaced")]
    Issuer,
    #[error("its audience (`aud`) is not the one that the issuer is registered with")]
    Audience,
    #[error("its algorithm (`alg`) is not that of its key, which must be RS256, ES256 or EdDSA")]
    Algorithm,
    #[error("its key (`kid`) is not among the issuer's keys, which `quorate issuer sync` updates")]
    Key,
    #[error("its signature is wrong")]
    Signature,
    #[error("it has expired")]
    Expired,
    #[error("it is not valid yet (`nbf`)")]
    NotYetValid,
    #[error("its claims match none of the issuer's role rules")]
    Role,
}

impl JwtRefusal {
    /// The stable name of the check, for an error's metadata.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Malformed => "malformed",
            Self::Size => "size",
            Self::Issuer => "issuer",
            Self::Audience => "audience",
            Self::Algorithm => "algorithm",
            Self::Key => "key",
            Self::Signature => "signature",
            Self::Expired => "expired",
            Self::NotYetValid => "not_yet_valid",
            Self::Role => "role",
        }
    }
}

/// Replaces every JWT in `text`, even a truncated one. Returns `None` if there is none.
pub(crate) fn mask_jwts(text: &str) -> Option<String> {
    // The base64 of `{` followed by a quote, a space or a line break. Both the header and the claims start so.
    let is_object = |part: &str| ["eyJ", "eyA", "ewo", "ew0"].iter().any(|start| part.starts_with(start));
    let is_base64 = |next: char| next.is_ascii_alphanumeric() || next == '-' || next == '_';
    let (mut masked, mut copied, mut scanned) = (String::new(), 0, 0);
    for (start, _) in text.match_indices('e') {
        if start < scanned || !is_object(&text[start..]) {
            continue;
        }
        let mut rest = text[start..].trim_start_matches(is_base64);
        if rest.strip_prefix('.').is_some_and(is_object) {
            rest = rest.trim_start_matches(|next| is_base64(next) || next == '.');
            masked.extend([&text[copied..start], "jwt_***"]);
            copied = text.len() - rest.len();
        }
        scanned = text.len() - rest.len();
    }
    (copied > 0).then(|| masked + &text[copied..])
}
