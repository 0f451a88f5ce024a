//! Implements the command `import`, which loads rows as `quorate table export` writes them.

use crate::{expiry, keys, layout};
use quorate_guest::{Context, Store};
use words::Word;

const USAGE: &str = "expected `import pairs|sequences [replace] [dry-run] ; KEY VALUE [DEADLINE] ; ...`";

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Import<'text> {
    is_sequences: bool,
    replace: bool,
    is_dry_run: bool,
    rows: Vec<Vec<Word<'text>>>,
}

impl<'text> Import<'text> {
    /// Parses the text after `import`.
    pub(crate) fn parse(text: &'text [u8]) -> Result<Self, String> {
        let mut rows = words::split_commands(text)?;
        let head = rows.remove(0);
        let (is_sequences, options) = match head.split_first() {
            Some((table, options)) if **table == *b"pairs" => (false, options),
            Some((table, options)) if **table == *b"sequences" => (true, options),
            _ => return Err(USAGE.to_owned()),
        };
        let has = |name: &[u8]| options.iter().any(|option| **option == *name);
        let (replace, is_dry_run) = (has(b"replace"), has(b"dry-run"));
        let words_max = if is_sequences { 2 } else { 3 };
        if options.len() != usize::from(replace) + usize::from(is_dry_run)
            || rows.iter().any(|row| !(2..=words_max).contains(&row.len()))
        {
            return Err(USAGE.to_owned());
        }
        Ok(Self { is_sequences, replace, is_dry_run, rows })
    }

    /// Returns a line for each row. A dry run returns them as a rejection, which makes the host undo the command.
    pub(crate) fn apply(&self, context: &Context, store: &mut Store) -> Result<String, String> {
        let verdicts = self.rows.iter().map(|row| match self.store_row(context, store, row) {
            Ok(verdict) => verdict.to_owned(),
            Err(problem) => format!("refused {problem}"),
        });
        let verdicts = verdicts.collect::<Vec<_>>().join("\n");
        if self.is_dry_run { Err(format!("DRY_RUN\n{verdicts}")) } else { Ok(verdicts) }
    }

    fn store_row(
        &self,
        context: &Context,
        store: &mut Store,
        row: &[Word<'_>],
    ) -> Result<&'static str, String> {
        let (key, position) = (&row[0], context.position_of(&row[0]));
        if !context.owns(&position) {
            return Ok("elsewhere");
        }
        keys::check_key(key)?;
        keys::check_value(&row[1])?;
        let deadline_ms = row.get(2).map(|word| expiry::parse_deadline(context, word)).transpose()?;
        let last =
            self.is_sequences.then(|| words::parse_number(&row[1]).map(u64::to_be_bytes)).transpose()?;
        let slot = layout::claim_slot(store, key, &position);
        let (stored, value) = match &last {
            Some(last) => (keys::sequence(slot), &last[..]),
            None => (keys::entry(slot), &*row[1]),
        };
        let verdict = match store.get(&stored) {
            None => "added",
            Some(old) if old == value && (self.is_sequences || expiry::get(store, slot) == deadline_ms) => {
                return Ok("unchanged");
            }
            // The numbers are big-endian, so they compare like their bytes.
            Some(old) if self.is_sequences && *old > *value => {
                return Err(
                    "the sequence is further ahead, and would repeat numbers; `reset` it first".to_owned()
                );
            }
            Some(_) if self.replace => "replaced",
            Some(_) => return Ok("kept"),
        };
        store.put(stored, value);
        if !self.is_sequences {
            match deadline_ms {
                Some(at_ms) => expiry::set_at(context, store, slot, at_ms),
                None => expiry::clear(store, slot),
            }
            context.emit("put", key);
        }
        Ok(verdict)
    }
}
