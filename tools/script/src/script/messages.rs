//! Parses the message patterns and outcomes in a script's steps.

use crate::{BytesLiteral, MessagePattern};
use bytes::Bytes;
use quorate_replica::{MessageOutcome, OutcomeKind, ports::ANSWER_BYTES_MAX};
use quorate_types::Destination;
use serde::Deserialize;

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table with any of `origin`, `to`, `key`, `command` and `tag`")]
pub(super) struct MessageTable {
    origin: Option<BytesLiteral>,
    to: Option<String>,
    key: Option<BytesLiteral>,
    command: Option<BytesLiteral>,
    tag: Option<BytesLiteral>,
}

impl MessageTable {
    pub(super) fn into_pattern(self) -> Result<MessagePattern, String> {
        if let Some(Err(error)) = self.to.as_deref().map(Destination::parse) {
            return Err(format!("`to` must be GROUP, TENANT/GROUP or endpoint:NAME: {error}"));
        }
        let expand = |value: Option<BytesLiteral>| value.as_ref().map(BytesLiteral::bytes).transpose();
        Ok(MessagePattern {
            origin: expand(self.origin)?,
            to: self.to.map(Bytes::from),
            key: expand(self.key)?,
            command: expand(self.command)?,
            tag: expand(self.tag)?,
        })
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
enum OutcomeLiteral {
    Reply(BytesLiteral),
    Rejection(BytesLiteral),
    LongReply,
    Trapped,
    Refused,
    Unknown,
}

/// Parses the value of `answer`.
pub(super) fn parse_outcome(value: toml::Value) -> Result<MessageOutcome, String> {
    let literal = OutcomeLiteral::deserialize(value).map_err(|_| {
        r#"`answer` must be { reply = BYTES }, { rejection = BYTES }, "long-reply", "trapped", "refused" or "unknown""#
    })?;
    let (kind, payload) = match literal {
        OutcomeLiteral::Reply(reply) => (OutcomeKind::Reply, reply.bytes()?),
        OutcomeLiteral::Rejection(rejection) => (OutcomeKind::Rejection, rejection.bytes()?),
        OutcomeLiteral::LongReply => (OutcomeKind::LongReply, Bytes::new()),
        OutcomeLiteral::Trapped => (OutcomeKind::Trapped, Bytes::new()),
        OutcomeLiteral::Refused => (OutcomeKind::Refused, Bytes::new()),
        OutcomeLiteral::Unknown => (OutcomeKind::Unknown, Bytes::new()),
    };
    if payload.len() > ANSWER_BYTES_MAX {
        return Err(format!("the reply or rejection in `answer` has at most {ANSWER_BYTES_MAX} bytes"));
    }
    Ok(MessageOutcome { kind: kind.into(), payload })
}
