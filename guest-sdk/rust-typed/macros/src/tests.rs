//! Tests of the compile errors that the macros report.

use crate::{enums, plugin};
use proc_macro2::TokenStream;

#[test]
fn invalid_plugins_get_explanatory_errors() {
    for (function, expected) in [
        ("#[query] async fn f(c: &View) {}", "cannot be async"),
        ("#[query] fn f<T>(c: &View) {}", "cannot be generic"),
        ("#[query] fn f(c: &mut Context<Self>) {}", "a query cannot write"),
        ("#[command] fn f(name: String) {}", "must be `ctx: &mut Context<Self>`"),
        ("#[command] fn f(&self) {}", "no `self`"),
        ("#[query] fn f(c: &View, name: &str) {}", "owned type"),
        ("#[query] fn f(c: &View, _: u8) {}", "needs a name"),
        ("#[query] fn f(c: &View, #[args] a: A, b: B) {}", "only parameter"),
        ("#[query(routing_key = b)] fn f(c: &View, a: String) {}", "one of the method's arguments"),
        ("#[query(route = a)] fn f(c: &View, a: String) {}", "expected `routing_key"),
        ("#[scheduled(routing_key = a)] fn f(c: &mut Context<Self>, a: String) {}", "inherits"),
        ("#[command] #[scheduled] fn f() {}", "one kind"),
        ("#[migrate(version = 0)] fn f() {}", "at least 1"),
        ("#[migrate(version = 1)] fn f() {} #[migrate(version = 2)] fn g() {}", "one migration"),
    ] {
        let block = syn::parse_str(&format!("impl P {{ {function} }}")).unwrap();
        let error = plugin::expand(TokenStream::new(), block).unwrap_err().to_string();
        assert!(error.contains(expected), "{function}: {error}");
    }
}

#[test]
fn events_must_be_externally_tagged() {
    let item = syn::parse_str("#[serde(untagged)] enum E { A }").unwrap();
    assert!(enums::events(&item).unwrap_err().to_string().contains("other tagging"));
}
