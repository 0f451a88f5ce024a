//! Tests of messages, callbacks and their harness.

use quorate_typed::{
    Caller, Context, DecodeError, HttpRequest, HttpResponse, Outcome, Remote, events, plugin,
    raw::MessageOutcome,
    rejections,
    testing::{Harness, Network, applied, rejected, unknown},
};
use serde::Deserialize;
use serde_json::{Value, json};
use std::time::Duration;

#[events]
#[derive(Debug, PartialEq)]
enum Event {
    Saw(String),
}

#[rejections]
#[derive(Debug, PartialEq)]
enum Rejection {
    Closed,
    Short { by: i64 },
}

#[derive(Deserialize)]
struct Receipt {
    total: u64,
}

fn credit(account: &str) -> Remote<Receipt, Rejection> {
    Remote::new("credit", Some("account"), &json!({"account": account}))
}

fn summary(receipt: Result<Receipt, DecodeError>) -> String {
    receipt.map_or_else(|error| error.to_string(), |receipt| format!("total {}", receipt.total))
}

struct Shop;

#[plugin(events = Event, rejections = Rejection)]
impl Shop {
    #[command(routing_key = cart)]
    fn pay(
        ctx: &mut Context<Self>,
        cart: String,
        to: String,
        account: String,
        note: String,
    ) -> Result<(), Rejection> {
        ctx.send(&to, credit(&account), Self::call().paid(&note));
        if note == "reject" { Err(Rejection::Closed) } else { Ok(()) }
    }

    #[callback]
    fn paid(ctx: &mut Context<Self>, note: String, outcome: Outcome<Receipt, Rejection>) {
        assert_eq!((ctx.routing_key(), ctx.caller(), &*note), (Some("c"), None, "n"));
        ctx.emit(Event::Saw(match outcome {
            Outcome::Applied(reply) => summary(reply.result()),
            Outcome::Rejected(error) => format!("{} {:?} {}", error.code, error.typed(), error.message),
            Outcome::Unknown => "unknown".into(),
        }));
    }

    #[command]
    fn charge(ctx: &mut Context<Self>, endpoint: String, path: String) {
        let request = HttpRequest::new("POST", path).header("X-Id", "7").json(&[1]);
        ctx.fetch(&endpoint, request, Self::call().charged());
    }

    #[callback]
    fn charged(ctx: &mut Context<Self>, outcome: Outcome<HttpResponse>) {
        let Outcome::Applied(reply) = outcome else { return };
        ctx.emit(Event::Saw(summary(reply.result().and_then(|response| response.json()))));
    }

    #[command(routing_key = cart)]
    fn plan(ctx: &mut Context<Self>, cart: String, id: String) {
        ctx.schedule(&id, ctx.time(), Self::call().remind());
    }

    #[scheduled]
    fn remind(ctx: &mut Context<Self>) {
        ctx.fetch("mail", HttpRequest::new("GET", "/"), None);
    }

    #[command]
    fn spin(ctx: &mut Context<Self>) {
        ctx.send(&ctx.group().name, Remote::<()>::new("spin", None, &()), None);
    }
}

struct Bank;

#[plugin(events = Event)]
impl Bank {
    #[command(routing_key = account)]
    fn credit(ctx: &mut Context<Self>, account: String) -> Value {
        if let Some(Caller { tenant: Some(tenant), name, role }) = ctx.caller() {
            ctx.emit(Event::Saw(format!("{account} {tenant} {name} {role}")));
        }
        json!({"total": 5})
    }
}

/// Returns a group with one pending message.
fn paying_shop() -> Harness<Shop> {
    let mut shop = Harness::named("shop");
    assert_eq!(shop.run(Shop::call().pay("c", "bank", "ada", "n")), Ok(()));
    shop
}

fn texts(events: Vec<Event>) -> Vec<String> {
    events.into_iter().map(|Event::Saw(text)| text).collect()
}

#[test]
fn messages_and_stored_answers_have_the_specified_bytes() {
    for (case, outcome, payload) in [
        (0, MessageOutcome::Unknown, ""),
        (1, MessageOutcome::Reply("yes".into()), "yes"),
        (2, MessageOutcome::LongReply, ""),
        (3, MessageOutcome::Rejection("no".into()), "no"),
        (4, MessageOutcome::Trapped, ""),
        (5, MessageOutcome::Refused, ""),
    ] {
        let mut shop = paying_shop();
        let sent = shop.messages().remove(0);
        assert_eq!((&sent.origin[..], &*sent.to, &sent.key[..]), (&b"c"[..], "bank", &b"ada"[..]));
        assert_eq!(sent.command, br#"{"method":"credit","args":{"account":"ada"}}"#);
        assert_eq!(sent.tag, br#"{"method":"paid","args":{"note":"n"}}"#);
        assert_eq!(shop.raw().pairs(), []);

        for taken in ["$answer.5.0", "$answer.5.0+"] {
            shop.run(Shop::call().plan("c", taken)).unwrap();
        }
        shop.raw().answer(&sent, outcome).reply();
        let (pair, due) = (shop.raw().pairs().remove(2), shop.time().unix_ms().to_be_bytes());
        assert_eq!(pair.key, b"\xfe\x01c\0\x01\x02$answer.5.0++\0\x01");
        assert_eq!(
            pair.value,
            [&due[..], &[0; 4], &[0, case, 0, 0, 0, 37], &sent.tag, payload.as_bytes()].concat()
        );
    }
}

#[test]
fn callback_runs_whatever_the_receiver_answers() {
    let nested = |depth| "[".repeat(depth) + &"]".repeat(depth);
    let rejection = |payload: &[u8]| MessageOutcome::Rejection(payload.into());
    let deep_data = format!(r#"{{"data":{},"code":"SHORT","message":"m"}}"#, nested(16_000));
    for (outcome, expected) in [
        (applied(&json!({"total": 3, "newer": true})), "total 3"),
        (applied(&json!({"total": "3"})), "total: expected an integer"),
        (applied(&"a".repeat(32 << 10)), "exceeded 32 KiB"),
        (MessageOutcome::Reply(nested(65).into()), "nests more than 64"),
        (MessageOutcome::Reply(nested(16_000).into()), "invalid JSON"),
        (rejected("SHORT", "m", &json!({"by": 2})), "SHORT Some(Short { by: 2 }) m"),
        (rejected("SHORT", "m", &()), "SHORT None m"),
        (rejected("CLOSED", "m", &"newer"), "CLOSED Some(Closed) m"),
        (rejected("NEWER", "m", &()), "NEWER None m"),
        (rejected("CLOSED", &"m".repeat(32 << 10), &()), "$UNTYPED"),
        (rejection(deep_data.as_bytes()), "SHORT None m"),
        (rejection(br#"["CLOSED","m"]"#), "$UNTYPED"),
        (rejection(br#"{"code":"CLOSED","message":1}"#), "$UNTYPED"),
        (rejection(b"no\xff"), "$UNTYPED None no\u{fffd}"),
        (MessageOutcome::Trapped, "$TRAPPED"),
        (MessageOutcome::Refused, "$REFUSED"),
        (unknown(), "unknown"),
    ] {
        let mut shop = paying_shop();
        assert_eq!(shop.answer(&shop.messages()[0], outcome), [], "{expected}");
        let seen = texts(shop.take_events()).concat();
        assert!(seen.contains(expected), "{seen} lacks {expected}");
        assert_eq!(shop.messages(), []);
    }
}

#[test]
fn http_calls_use_the_format_of_endpoints() {
    let mut shop = Harness::new();
    for (outcome, expected) in [
        (MessageOutcome::Reply("{\"status\":200,\"headers\":{}}\n{\n\"total\":1}".into()), "total 1"),
        (HttpResponse::new(402, r#"{"total":9007199254740993}"#).into(), "total 9007199254740993"),
        (HttpResponse::new(200, vec![b' '; 32 << 10]).into(), "exceeded 32 KiB"),
        (MessageOutcome::Reply("{}".into()), "status: missing field"),
    ] {
        shop.run(Shop::call().charge("pay", "/a?b=1")).unwrap();
        let sent = shop.messages().remove(0);
        let line =
            r#"{"method":"POST","path":"/a?b=1","headers":{"content-type":"application/json","x-id":"7"}}"#;
        assert_eq!((&*sent.to, sent.key.len(), sent.request()), ("endpoint:pay", 0, None));
        assert_eq!(sent.command, format!("{line}\n[1]").as_bytes());
        assert_eq!(sent.callback(), Some(json!({"method": "charged", "args": {}})));
        assert_eq!(shop.answer(&sent, outcome), []);
        assert!(texts(shop.take_events())[0].contains(expected), "{expected}");
    }
}

#[test]
fn mistakes_are_explained_and_failed_calls_send_nothing() {
    let (mut shop, call) = (Harness::new(), Shop::call());
    for (call, expected) in [
        (call.pay("c", "Bank", "ada", "n"), "cannot send to \"Bank\""),
        (call.pay("c", "endpoint:pay", "ada", "n"), "use `fetch`"),
        (call.pay("c", "bank", "", "n"), "invalid routing key for credit: account"),
        (call.pay("c", "bank", "ada", "n".repeat(4061)), "paid and its arguments exceed 4 KiB"),
        (call.charge("acme/pay", "/"), "cannot send to \"endpoint:acme/pay\""),
        (call.charge("pay", "charges"), "must start with '/'"),
    ] {
        assert!(shop.outcome(call).panic_message().contains(expected), "{expected}");
    }
    assert_eq!(shop.run(call.pay("c", "bank", "ada", "reject")), Err(Rejection::Closed));
    assert!(shop.raw().apply(r#"{"method":"charged"}"#).rejection_text().contains("UNKNOWN_METHOD"));
    assert_eq!(shop.messages(), []);
    shop.run(call.pay("c", "bank", "ada", "n".repeat(4060))).unwrap();
}

#[test]
fn answer_waits_for_a_plugin_that_has_its_callback() {
    let mut group = paying_shop().upgrade::<Bank>().unwrap();
    assert_eq!(group.answer(&group.messages()[0], unknown()).len(), 1);
    assert!(group.raw().logs()[0].message.contains("no callback"));
    let mut shop = group.upgrade::<Shop>().unwrap();
    assert_eq!(shop.advance(Duration::from_secs(2)), []);
    assert_eq!(texts(shop.take_events()), ["unknown"]);
}

#[test]
fn callback_runs_behind_a_backlog_of_scheduled_calls_in_a_hashed_group() {
    let mut shop = Harness::<Shop>::from(quorate_typed::raw::testing::StoreHarness::new().hashed());
    shop.run(Shop::call().pay("c", "bank", "ada", "n")).unwrap();
    for id in 0..70 {
        // `!` sorts before the ID of an answer.
        shop.run(Shop::call().plan("c", format!("!{id}"))).unwrap();
    }
    assert_eq!(shop.answer(&shop.messages()[0], unknown()), []);
    assert_eq!(texts(shop.take_events()), ["unknown"]);
    let sent = shop.messages().remove(69);
    assert_eq!((&sent.origin[..], sent.callback()), (&b"c"[..], None));
    assert_eq!(sent.command, br#"{"method":"GET","path":"/"}"#);
}

#[test]
fn network_delivers_by_name_as_the_sending_group() {
    let (mut shop, mut own, mut foreign) =
        (paying_shop(), Harness::named("bank"), Harness::<Bank>::named("acme/bank"));
    for (to, account) in [("absent", "x"), ("acme/bank", "bob"), ("test/bank", "cy")] {
        shop.run(Shop::call().pay("c", to, account, "n")).unwrap();
    }
    shop.run(Shop::call().charge("pay", "/")).unwrap();
    assert_eq!(Network::new().join(&mut foreign).join(&mut own).join(&mut shop).deliver(), []);
    // This call has neither the caller nor the routing key of the last message.
    own.run(Bank::call().credit("direct")).unwrap();
    assert_eq!(texts(own.take_events()), ["ada test group:shop group", "cy test group:shop group"]);
    assert_eq!(texts(foreign.take_events()), ["bob test group:test/shop group"]);
    assert_eq!(texts(shop.take_events()), ["total 5"; 3]);
    assert!(shop.messages().iter().map(|sent| &sent.to).eq(["absent", "endpoint:pay"]));
}

#[test]
#[should_panic = "endless loop"]
fn network_stops_an_endless_loop() {
    let mut shop = Harness::named("shop");
    shop.run(Shop::call().spin()).unwrap();
    Network::new().join(&mut shop).deliver();
}

#[test]
#[should_panic = "is not pending"]
fn message_has_only_one_outcome() {
    let mut shop = paying_shop();
    let sent = shop.messages().remove(0);
    shop.answer(&sent, unknown());
    shop.answer(&sent, unknown());
}
