//! Tests of session deduplication, limits, expiry and storage.

use super::*;
use crate::{
    ports::{Outcome, Trap, TrapKind},
    tables::Tables,
};
use bytes::Bytes;
use quorate_types::Position;

const TIMEOUT_MS: u64 = 5_000;

fn limits() -> GroupLimits {
    GroupLimits {
        sessions_max: 3,
        session_commands_max: 4,
        session_reply_bytes_max: 200,
        sessions_reply_bytes_max: 400,
        session_timeout_ms_max: 10_000,
        ..GroupLimits::default()
    }
}

/// A session table, together with the stored rows that its operations have produced.
#[derive(Default)]
struct Fixture {
    sessions: Sessions,
    rows: BTreeMap<Bytes, Bytes>,
}

impl Fixture {
    fn run<T>(&mut self, run: impl FnOnce(&mut Sessions, &mut TableRows) -> T) -> T {
        let mut changed = TableRows::default();
        let value = run(&mut self.sessions, &mut changed);
        for (key, value) in changed.iter() {
            match value {
                Some(value) => drop(self.rows.insert(key.clone(), value.clone())),
                None => drop(self.rows.remove(key)),
            }
        }
        self.assert_round_trips();
        value
    }

    /// Asserts that both the stored rows and the snapshot encoding reproduce the table.
    fn assert_round_trips(&self) {
        let tables = Tables::from(self.sessions.clone());
        let mut read = tables.without_rows();
        read.load(&self.rows).expect("the rows are valid");
        assert_eq!(read, tables);
        let counts = |sessions: &Sessions| (sessions.len(), sessions.reply_bytes());
        assert_eq!(counts(&read.sessions), counts(&self.sessions));
        let mut read = tables.without_rows();
        read.decode(tables.encode()).expect("just encoded");
        assert_eq!(read, tables);
    }

    fn open(&mut self, time_ms: u64) -> SessionAnswer {
        self.run(|sessions, rows| sessions.open((7, time_ms), TIMEOUT_MS, &limits(), rows))
    }

    fn open_session(&mut self, time_ms: u64) -> SessionId {
        match self.open(time_ms) {
            SessionAnswer::Opened(opened) => opened.session,
            other => panic!("{other:?}"),
        }
    }

    fn begin(
        &mut self,
        session: SessionId,
        sequence: u64,
        answered_below: u64,
        time_ms: u64,
    ) -> SessionDecision {
        let ticket = Ticket { session, sequence, answered_below };
        self.run(|sessions, rows| sessions.begin(&ticket, 1, time_ms, &limits(), rows))
    }

    fn answer(&mut self, session: SessionId, sequence: u64, outcome: &Outcome) {
        let ticket = Ticket { session, sequence, answered_below: 0 };
        let position = Position { index: 9, ordinal: 2, time_ms: 1 };
        let cached = CachedReply::from_outcome(position, 1, outcome).expect("the outcome is cacheable");
        self.run(|sessions, rows| sessions.cache_reply(&ticket, cached, rows));
    }

    fn expire(&mut self, time_ms: u64) {
        self.run(|sessions, rows| sessions.expire(time_ms, rows));
    }
}

fn reply(bytes: usize) -> Outcome {
    Outcome::Reply(Bytes::from(vec![7; bytes]))
}

#[test]
fn cached_reply_is_returned_until_acknowledged() {
    let mut fixture = Fixture::default();
    let session = fixture.open_session(100);
    let trap = Outcome::Trapped(Trap { kind: TrapKind::OutOfFuel, message: "words".into() });
    let answers = [reply(3), Outcome::Rejection(Bytes::from_static(b"no")), trap];
    for (sequence, answer) in (1..).zip(&answers) {
        assert_eq!(fixture.begin(session, sequence, 0, 100), SessionDecision::Apply);
        fixture.answer(session, sequence, answer);
    }
    for (sequence, answer) in (1..).zip(&answers) {
        let SessionDecision::Duplicate(cached) = fixture.begin(session, sequence, 0, 200) else {
            panic!("not a duplicate")
        };
        assert_eq!(cached.position.index, 9);
        match (cached.outcome(&crate::range::RangeGate::default()), answer) {
            (Outcome::Trapped(again), Outcome::Trapped(first)) => assert_eq!(again.kind, first.kind),
            (again, first) => assert_eq!(again, *first),
        }
    }
    assert!(matches!(fixture.begin(session, 3, 3, 300), SessionDecision::Duplicate(_)));
    assert_eq!(
        fixture.begin(session, 2, 0, 300),
        SessionDecision::Refused(SessionRefusal::Answered { answered_below: 3 })
    );
    // A client cannot acknowledge the command that it is sending.
    assert_eq!(fixture.begin(session, 4, 9, 300), SessionDecision::Apply);
    assert_eq!(fixture.sessions.reply_bytes(), 0);
}

#[test]
#[should_panic(expected = "applied twice")]
fn caching_second_reply_for_command_panics() {
    let mut fixture = Fixture::default();
    let session = fixture.open_session(100);
    for _ in 0..2 {
        fixture.answer(session, 1, &reply(3));
    }
}

#[test]
fn commands_are_accepted_in_any_order_within_window() {
    let mut fixture = Fixture::default();
    let session = fixture.open_session(100);
    for sequence in [4, 2, 1, 3] {
        assert_eq!(fixture.begin(session, sequence, 1, 100), SessionDecision::Apply);
        fixture.answer(session, sequence, &reply(0));
    }
    assert_eq!(
        fixture.begin(session, 0, 0, 100),
        SessionDecision::Refused(SessionRefusal::Answered { answered_below: 1 })
    );
    let refused = SessionDecision::Refused(SessionRefusal::TooFarAhead { answered_below: 1, max: 4 });
    assert_eq!(fixture.begin(session, 5, 1, 100), refused);
    assert_eq!(fixture.begin(session, u64::MAX, 1, 100), refused);
    assert_eq!(fixture.begin(session, 5, 2, 100), SessionDecision::Apply);
}

#[test]
fn cached_replies_are_bounded_per_session_and_in_total() {
    let mut fixture = Fixture::default();
    let (one, two, three) = (fixture.open_session(100), fixture.open_session(100), fixture.open_session(100));
    assert_eq!(fixture.open(100), SessionAnswer::Refused(SessionRefusal::TooMany { max: 3 }));
    for session in [one, two] {
        assert_eq!(fixture.begin(session, 1, 0, 100), SessionDecision::Apply);
        fixture.answer(session, 1, &reply(200));
    }
    let refused = |bytes, max| SessionDecision::Refused(SessionRefusal::RepliesFull { bytes, max });
    assert_eq!(fixture.begin(one, 2, 0, 100), refused(264, 200));
    assert_eq!(fixture.begin(three, 1, 0, 100), refused(528, 400), "the total limit is reached");
    assert!(
        matches!(fixture.begin(one, 1, 0, 100), SessionDecision::Duplicate(_)),
        "a cached reply is still returned"
    );
    assert_eq!(fixture.begin(one, 2, 2, 100), SessionDecision::Apply, "an acknowledgment frees space");
    assert_eq!(fixture.begin(three, 1, 0, 100), SessionDecision::Apply);
}

#[test]
fn reused_sequence_number_is_refused() {
    let mut fixture = Fixture::default();
    let session = fixture.open_session(100);
    assert_eq!(fixture.begin(session, 1, 0, 100), SessionDecision::Apply);
    fixture.answer(session, 1, &reply(1));
    let ticket = Ticket { session, sequence: 1, answered_below: 0 };
    let decision = fixture.run(|sessions, rows| sessions.begin(&ticket, 2, 100, &limits(), rows));
    assert_eq!(decision, SessionDecision::Refused(SessionRefusal::OtherCommand));
}

#[test]
fn session_expires_only_after_its_timeout() {
    let mut fixture = Fixture::default();
    let (one, two) = (fixture.open_session(100), fixture.open_session(100));
    fixture.expire(5_100);
    assert_eq!(fixture.sessions.len(), 2, "the timeout has not passed yet");
    fixture.run(|sessions, rows| sessions.keep_alive(one, 0, 3_000, rows));
    fixture.expire(5_101);
    assert_eq!(fixture.sessions.len(), 1);
    assert_eq!(
        fixture.begin(two, 1, 0, 5_101),
        SessionDecision::Refused(SessionRefusal::Unknown { session: two })
    );
    fixture.expire(8_000);
    assert_eq!(fixture.begin(one, 1, 0, 8_000), SessionDecision::Apply);
    fixture.answer(one, 1, &reply(1));
    fixture.expire(20_000);
    assert_eq!(fixture.sessions, Sessions::empty(2), "no session state remains");
    assert!(fixture.rows.is_empty());
    assert_eq!(fixture.open_session(20_000), SessionId { term: 7, number: 3 }, "session IDs are not reused");
}

#[test]
fn closing_session_removes_it_and_is_idempotent() {
    let mut fixture = Fixture::default();
    let session = fixture.open_session(100);
    assert_eq!(fixture.begin(session, 1, 0, 100), SessionDecision::Apply);
    fixture.answer(session, 1, &reply(1));
    for _ in 0..2 {
        assert_eq!(fixture.run(|sessions, rows| sessions.close(session, rows)), SessionAnswer::Closed);
        assert!(fixture.sessions.is_empty() && fixture.rows.is_empty());
    }
}

#[test]
fn out_of_range_timeout_is_refused() {
    let mut fixture = Fixture::default();
    let refused =
        SessionAnswer::Refused(SessionRefusal::Timeout { min: SESSION_TIMEOUT_MS_MIN, max: 10_000 });
    for timeout_ms in [0, SESSION_TIMEOUT_MS_MIN - 1, 10_001, u64::MAX] {
        let answer = fixture.run(|sessions, rows| sessions.open((7, 1), timeout_ms, &limits(), rows));
        assert_eq!(answer, refused);
    }
}

#[test]
fn damaged_rows_are_refused() {
    let mut fixture = Fixture::default();
    let session = fixture.open_session(100);
    assert_eq!(fixture.begin(session, 1, 0, 100), SessionDecision::Apply);
    fixture.answer(session, 1, &reply(1));
    let bytes = Tables::from(fixture.sessions.clone()).encode();
    for length in 1..bytes.len() {
        let mut read = Tables::default();
        // Truncating at a row boundary leaves a valid but smaller table.
        let cut = read.decode(bytes.slice(..length));
        assert!(cut.is_err() || read.sessions != fixture.sessions, "{length}");
    }
    let rows: Vec<_> = fixture.rows.iter().map(|(key, value)| (key.clone(), value.clone())).collect();
    let load = |rows: &[(Bytes, Bytes)]| Tables::default().load(rows.iter().cloned());
    assert!(load(&rows[1..]).is_err(), "a reply without a session");
    assert!(load(&[rows[0].clone(), rows[0].clone()]).is_err(), "a duplicate row");
    assert!(load(&[(Bytes::from_static(b"key"), Bytes::new())]).is_err(), "an invalid key");
    assert!(
        load(&[rows[0].clone(), (rows[1].0.clone(), Bytes::new())]).is_err(),
        "a reply without an outcome"
    );
    let garbage = Bytes::from_static(&[255; 9]);
    assert!(load(&[(rows[0].0.clone(), garbage)]).is_err());
}
