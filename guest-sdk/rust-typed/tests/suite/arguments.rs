//! Tests of decoding arguments and encoding results, for each serde representation.

use quorate_typed::{PageRequest, View, plugin, raw::testing::Outcome, testing::Harness};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::HashMap;

#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(tag = "kind")]
enum Figure {
    Circle { radius: u64 },
    Named(Label),
}

#[derive(Serialize, Deserialize, JsonSchema)]
struct Label {
    text: String,
}

#[derive(Serialize, Deserialize, JsonSchema)]
enum Step {
    Stop,
    Move { x: i8 },
}

#[derive(Serialize, Deserialize, JsonSchema)]
struct Search {
    text: String,
    #[serde(flatten)]
    page: PageRequest,
}

#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
struct Shapes {
    figure: Option<Figure>,
    steps: Vec<Step>,
    search: Option<Search>,
    by_id: HashMap<u32, bool>,
    pair: (u8, f32),
    any: Value,
}

struct Echo;

#[plugin]
impl Echo {
    #[query]
    fn echo(_: &View, #[args] shapes: Shapes) -> Shapes {
        shapes
    }

    /// The parameter names deliberately collide with the macro's own variables.
    #[query]
    fn r#match(_: &View, mut context: u64, json: f64, r#type: f64) -> (u64, Option<f64>) {
        context *= 2;
        (context, Some(json / r#type))
    }
}

fn echo(args: &Value) -> Outcome {
    Harness::<Echo>::new().raw().query(json!({"method": "echo", "args": args}).to_string())
}

#[test]
fn serde_representations_survive_a_round_trip() {
    let args = json!({
        "figure": {"kind": "Named", "text": "a"},
        "steps": ["Stop", {"Move": {"x": -1}}],
        "search": {"text": "a", "after": null, "limit": 5},
        "by_id": {"1": true, "2": false, "3": true, "4": true, "5": true},
        "pair": [1, 0.5],
        "any": {"a": [null, {"b": 1}]},
    });
    assert_eq!(echo(&args).reply_text(), args.to_string());
}

#[test]
fn null_argument_gets_its_default_value() {
    assert_eq!(echo(&Value::Null).reply(), echo(&json!({})).reply());
    assert_eq!(echo(&json!({"steps": null, "pair": null})).reply(), echo(&json!({})).reply());
}

#[test]
fn rejection_gives_path_of_invalid_field_for_every_serde_representation() {
    for (args, path) in [
        (json!({"figure": {"kind": "Circle", "radius": 1, "text": "a"}}), "figure.text"),
        (json!({"figure": {"kind": "Circle", "radius": 1_u64 << 53}}), "figure.radius"),
        (json!({"figure": {"kind": "Square", "side": 1}}), "figure.kind"),
        (json!({"figure": ["Circle", 1]}), "figure"),
        (json!({"steps": ["Stop", {"Move": {"x": 128}}]}), "steps[1].Move.x"),
        (json!({"steps": [{"Move": {"x": 1, "y": 1}}]}), "steps[0].Move.y"),
        (json!({"steps": [{"Move": {"x": null}}]}), "steps[0].Move.x"),
        (json!({"search": {"text": "a", "limt": 1}}), "search.limt"),
        (json!({"search": {"text": "a", "limit": "1"}}), "search.limit"),
        (json!({"by_id": {"x": true}}), "by_id.x"),
        (json!({"by_id": {"1": null}}), "by_id.1"),
        (json!({"pair": [1, 2, 3]}), "pair"),
        (json!({"pair": [1, 1e300]}), "pair[1]"),
    ] {
        let Outcome::Rejection(rejection) = echo(&args) else { panic!("{args} was not rejected") };
        let rejection: Value = serde_json::from_slice(rejection.as_bytes()).unwrap();
        assert_eq!(rejection["data"]["field"], path, "{rejection}");
    }
}

#[test]
fn method_traps_if_its_result_cannot_be_represented_in_json() {
    let (mut group, call) = (Harness::new(), Echo::call());
    assert_eq!(group.run(call.r#match(1, 1.0, 2.0)), Ok((2, Some(0.5))));
    assert!(group.outcome(call.r#match(1 << 52, 1.0, 2.0)).panic_message().contains("use the type Int64"));
    assert!(group.outcome(call.r#match(1, 1.0, 0.0)).panic_message().contains("not finite"));
}
