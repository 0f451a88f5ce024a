//! A starter store machine that counts words.

use quorate_guest::{Context, Host, Rejection, Reply, Store, StoreMachine, StoreView};

/// The state machine. It has no fields, because a store machine keeps its state in the store.
#[derive(Default)]
struct Machine;

impl StoreMachine for Machine {
    /// Counts a word and replies with its new count. Every replica applies every command, in the same order.
    fn apply(&self, context: &Context, store: &mut Store, command: &[u8]) -> Result<Reply, Rejection> {
        let word = parse_word(command)?;
        let count = stored_count(store, word) + 1;
        store.put(word, count.to_be_bytes());
        context.emit("counted", word);
        Ok(count.to_string().into())
    }

    /// Replies with the count of a word. Queries are read-only.
    fn query(&self, _host: &Host, store: &StoreView, request: &[u8]) -> Result<Reply, Rejection> {
        Ok(stored_count(store, parse_word(request)?).to_string().into())
    }
}

fn parse_word(bytes: &[u8]) -> Result<&str, Rejection> {
    match str::from_utf8(bytes).map(str::trim) {
        Ok(word) if !word.is_empty() => Ok(word),
        _ => Err("expected a non-empty word in UTF-8".into()),
    }
}

fn stored_count(store: &StoreView, word: &str) -> u64 {
    let stored = store.get(word);
    stored.and_then(|bytes| bytes.try_into().ok()).map_or(0, u64::from_be_bytes)
}

quorate_guest::export_store_machine!(Machine);

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_guest::testing::StoreHarness;

    #[test]
    fn each_word_is_counted_separately() {
        let mut machine = StoreHarness::<Machine>::new();
        assert_eq!(machine.apply("tea").reply_text(), "1");
        assert_eq!(machine.apply("coffee").reply_text(), "1");
        assert_eq!(machine.apply("tea").reply_text(), "2");
        assert_eq!(machine.query("tea").reply_text(), "2");
        assert_eq!(machine.query("water").reply_text(), "0");
    }

    #[test]
    fn invalid_words_are_rejected() {
        let mut machine = StoreHarness::<Machine>::new();
        assert_eq!(machine.apply("  ").rejection_text(), "expected a non-empty word in UTF-8");
        assert_eq!(machine.apply(b"\xff").rejection_text(), "expected a non-empty word in UTF-8");
        assert!(machine.pairs().is_empty());
    }
}
