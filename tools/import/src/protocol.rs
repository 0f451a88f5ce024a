//! Encodes the commands of an import, and decodes their answers.
//!
//! `docs/reference/typed.md` specifies `$import`, and `plugins/kv/README.md` the command `import` of `kv`.

use crate::{
    Options, Problem, Row, Target,
    columns::Parts,
    repeats::indexed_path,
    target::{Checked, Kind},
};
use quorate_schema::naming::{printable, quoted};
use serde_json::Value;

/// An error quotes this much of a plugin's rejection.
const REJECTION_CHARS_MAX: usize = 500;

/// The start of every command for a typed plugin.
const TYPED_PREFIX: &str = r#"{"method":"$import","#;

/// Returns whether an import into a typed plugin has sent this command.
#[must_use]
pub fn is_command(command: &[u8]) -> bool {
    command.starts_with(TYPED_PREFIX.as_bytes())
}

/// What the plugin did with a row.
pub(crate) enum Verdict {
    Added,
    Replaced,
    Unchanged,
    /// The row belongs to another range.
    Elsewhere,
    Refused(Problem),
}

impl Target {
    /// Returns a row's part of a command, which starts with a separator.
    pub(crate) fn encode(&self, parts: &Parts, row: &Checked) -> Vec<u8> {
        if !self.is_kv() {
            let route =
                if self.kind == Kind::Routed { String::from_utf8_lossy(&row.routing_key) } else { "".into() };
            return format!(",[{},{},{}]", quoted(&route), parts.key, parts.value).into();
        }
        let mut encoded = b" ;".to_vec();
        for word in [&row.routing_key].into_iter().chain(&row.words) {
            encoded.extend(b" \"");
            for &byte in word {
                encoded.extend(matches!(byte, b'"' | b'\\').then_some(b'\\'));
                encoded.push(byte);
            }
            encoded.push(b'"');
        }
        encoded
    }

    pub(crate) fn command(&self, options: &Options, rows: &[Row]) -> Vec<u8> {
        let (name, &Options { replace, dry_run, .. }) = (&self.table.name, options);
        let rows = rows.iter().map(|row| &row.encoded[..]).collect::<Vec<_>>().concat();
        if self.is_kv() {
            let flags =
                [if replace { " replace" } else { "" }, if dry_run { " dry-run" } else { "" }].concat();
            return [format!("import {name}{flags}").as_bytes(), &rows].concat();
        }
        let head = format!(
            r#"{TYPED_PREFIX}"args":{{"table":"{name}","replace":{replace},"dryRun":{dry_run},"rows":["#
        );
        [head.as_bytes(), rows.strip_prefix(b",").unwrap_or_default(), b"]}}"].concat()
    }

    /// Decodes the reply of an import, or the rejection of a dry run. Returns `None` for any other answer.
    pub(crate) fn verdicts(&self, answer: &[u8], is_rejection: bool) -> Option<Vec<Verdict>> {
        if self.is_kv() {
            let text = str::from_utf8(answer).ok()?;
            let lines = if is_rejection { text.strip_prefix("DRY_RUN\n")? } else { text }.lines();
            let refusal = |line: &str| {
                Some(Verdict::Refused(Problem::new("", printable(line.strip_prefix("refused ")?))))
            };
            return lines.map(|line| word(line).or_else(|| refusal(line))).collect();
        }
        let answer: Value = serde_json::from_slice(answer).ok()?;
        let list =
            if is_rejection { answer.get("data").filter(|_| answer["code"] == "DRY_RUN")? } else { &answer };
        list.as_array()?
            .iter()
            .map(|verdict| verdict.as_str().map_or_else(|| self.refusal(verdict), word))
            .collect()
    }

    fn refusal(&self, rejection: &Value) -> Option<Verdict> {
        let (message, path) =
            (rejection["message"].as_str()?, rejection["data"]["field"].as_str().unwrap_or(""));
        let index = self.table.indexes.iter().find(|index| rejection["data"]["index"] == index.name);
        let message = message.strip_prefix(path).and_then(|rest| rest.strip_prefix(": ")).unwrap_or(message);
        Some(Verdict::Refused(Problem::new(
            index.map_or_else(|| path.to_owned(), indexed_path),
            printable(message),
        )))
    }

    /// Explains a rejection of the whole command.
    pub(crate) fn rejection_cause(&self, rejection: &[u8]) -> String {
        let (text, json) = (
            String::from_utf8_lossy(rejection),
            serde_json::from_slice::<Value>(rejection).unwrap_or_default(),
        );
        if json["code"] == "UNKNOWN_METHOD" || text.starts_with("unknown command") {
            let plugin = if self.is_kv() { "this version of kv" } else { "the plugin's SDK" };
            return format!("{plugin} is older than release 0.5.0");
        }
        printable(
            &json["message"].as_str().unwrap_or(&text).chars().take(REJECTION_CHARS_MAX).collect::<String>(),
        )
    }
}

fn word(word: &str) -> Option<Verdict> {
    const KEPT: &str =
        "the table or an earlier line has another row with this key; to overwrite it, pass --replace";
    Some(match word {
        "added" => Verdict::Added,
        "replaced" => Verdict::Replaced,
        "unchanged" => Verdict::Unchanged,
        "elsewhere" => Verdict::Elsewhere,
        "kept" => Verdict::Refused(Problem::new("key", KEPT)),
        _ => return None,
    })
}
