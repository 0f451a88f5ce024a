//! Tests of the bank, which deliver and answer its messages without a cluster.

use super::*;
use quorate_guest::testing::StoreHarness;

/// Returns a bank in which `ada` has sent 30 of her 100 to `bob`, and the pending message.
fn start_transfer() -> (StoreHarness<Bank>, Message) {
    let mut bank = StoreHarness::<Bank>::new().hashed();
    assert_eq!(bank.apply("open ada 100").reply_text(), "100");
    assert_eq!(bank.apply("transfer ada west bob 30").reply_text(), "70");
    let [message] = bank.take_messages().try_into().expect("one message");
    (bank, message)
}

#[test]
fn transfer_credits_the_receiver() {
    let (mut east, message) = start_transfer();
    assert_eq!((message.to.as_str(), &message.key[..]), ("west", &b"bob"[..]));
    let mut west = StoreHarness::<Bank>::new();
    west.apply("open bob 5").reply();
    let reply = west.apply(&message.command).reply();
    east.answer(&message, MessageOutcome::Reply(reply)).reply();
    assert_eq!(east.query("ada").reply_text(), "70 0 0");
    assert_eq!(west.query("bob").reply_text(), "35 0 0");
}

#[test]
fn transfer_is_refunded_only_if_it_was_certainly_not_applied() {
    for (outcome, expected) in [
        (MessageOutcome::LongReply, "70 0 0"),
        (MessageOutcome::Rejection("unknown account".into()), "100 0 0"),
        (MessageOutcome::Trapped, "100 0 0"),
        (MessageOutcome::Refused, "100 0 0"),
        (MessageOutcome::Unknown, "70 0 30"),
    ] {
        let (mut bank, message) = start_transfer();
        bank.answer(&message, outcome).reply();
        assert_eq!(bank.query("ada").reply_text(), expected);
    }
}

#[test]
fn refund_follows_the_account_through_a_split() {
    let (mut lower, message) = start_transfer();
    let mut upper = lower.split_off(lower.position_of("ada")).expect("the range splits");
    upper.answer(&message, MessageOutcome::Trapped).reply();
    assert_eq!(upper.query("ada").reply_text(), "100 0 0");
    assert!(lower.apply("open ada 1").rejection_text().starts_with("another range"));
}

#[test]
fn invalid_commands_are_rejected_and_send_nothing() {
    let (mut bank, _) = start_transfer();
    for (command, problem) in [
        ("open ada 1", "already exists"),
        (&format!("open {} 1", "a".repeat(257)), "256 bytes"),
        ("credit bob 1", "unknown account"),
        ("credit ada -1", "unsigned"),
        (&format!("credit ada {}", u64::MAX - 99), "overflow"),
        ("transfer ada west bob 71", "insufficient funds"),
        ("transfer ada West bob 1", "TENANT/NAME"),
        ("transfer ada bob 1", USAGE),
        ("", USAGE),
    ] {
        assert!(bank.apply(command).rejection_text().contains(problem), "{command}");
    }
    assert_eq!(bank.take_messages(), []);
    assert_eq!(bank.query("ada").reply_text(), "70 30 0");
}
