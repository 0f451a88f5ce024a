//! Tests of search filters and pagination.

use super::*;

/// Runs a search to its end, and returns the data IDs on each page.
fn pages(config: &mut Harness, mut search: Value) -> Vec<String> {
    let mut pages = Vec::new();
    loop {
        let (found, _) = query(config, &json!({ "search": search }));
        let heads = found["configs"].as_array().unwrap().iter();
        pages.push(heads.map(|head| head["config"]["data_id"].as_str().unwrap()).collect());
        if found["after"].is_null() {
            return pages;
        }
        search["after"] = found["after"].clone();
    }
}

#[test]
fn filters_and_scopes_select_configurations() {
    let mut config = Harness::new();
    for (name, app, tags) in [("a", "shop", "x, y"), ("b", "bank", "xy"), ("c", "shop", "")] {
        let extra = json!({ "config": { "data_id": name }, "about": { "app": app, "tags": tags } });
        publish_with(&mut config, &extra, &format!("key={name}"));
    }
    for (name, tag) in [("a", "1"), ("a", "2"), ("d", "1")] {
        publish_with(&mut config, &json!({ "config": { "data_id": name }, "gray": { "tag": tag } }), "gray");
    }
    apply(&mut config, &json!({ "remove": { "config": { "data_id": "c" } } }));
    for (search, expected) in [
        (json!({ "limit": 1 }), &["a", "b"][..]),
        (json!({ "app": "sh*" }), &["a"]),
        (json!({ "tag": "y" }), &["a"]),
        (json!({ "content": "*=b*" }), &["b"]),
        (json!({ "scope": "removed", "content": "key*" }), &["c"]),
        (json!({ "scope": "gray", "limit": 1, "content": "gray" }), &["aa", "d"]),
    ] {
        assert_eq!(pages(&mut config, search.clone()), expected, "{search}");
    }
    assert_eq!(query(&mut config, &json!({ "search": {} })).0["with_gray"], json!([1]));
}

#[test]
fn a_content_search_reads_a_bounded_amount_per_page() {
    let mut config = Harness::new();
    for name in ["a", "b", "c"] {
        publish_with(&mut config, &json!({ "config": { "data_id": name } }), &name.repeat(600_000));
    }
    assert_eq!(pages(&mut config, json!({ "content": "*c*" })), ["", "c"]);
}
