//! The public items of the Rust libraries, from their syntax. The lint `unreachable_pub` ensures that users can reach every
//! item that is declared `pub`.

use crate::messages::client_message_fields;
use quorate_compatibility::assert_still_offered;
use quote::ToTokens;
use std::{collections::BTreeSet, fs, path::Path};
use syn::{Attribute, Fields, FnArg, ImplItem, Item, Signature, TraitItem, UseTree, Visibility};

const CRATES: [(&str, &str); 5] = [
    ("client", "client/src/lib.rs"),
    ("generated", "tests/clients/rust/generated/probe.rs"),
    ("guest", "guest-sdk/rust/src/lib.rs"),
    ("typed", "guest-sdk/rust-typed/src/lib.rs"),
    ("values", "guest-sdk/values/src/lib.rs"),
];

fn text(tokens: &impl ToTokens) -> String {
    let spaced = tokens.to_token_stream().to_string();
    [(" :: ", "::"), (" < ", "<"), (" >", ">"), (" ,", ","), ("& ", "&")]
        .iter()
        .fold(spaced, |text, (from, to)| text.replace(from, to))
}

fn is_hidden(attributes: &[Attribute]) -> bool {
    let hides = |meta: String| {
        meta.contains("(hidden)") || meta.starts_with("cfg (test") || meta.starts_with("cfg (doctest")
    };
    attributes
        .iter()
        .any(|attribute| !matches!(attribute.meta, syn::Meta::NameValue(_)) && hides(text(&attribute.meta)))
}

fn is_public(visibility: &Visibility, attributes: &[Attribute]) -> bool {
    matches!(visibility, Visibility::Public(_)) && !is_hidden(attributes)
}

/// A signature without the names of its parameters.
fn function(signature: &Signature) -> String {
    let parameter = |input: &FnArg| match input {
        FnArg::Receiver(receiver) => text(receiver).trim_start_matches("mut ").to_owned(),
        FnArg::Typed(typed) => text(&typed.ty),
    };
    let inputs: Vec<_> = signature.inputs.iter().map(parameter).collect();
    let keyword = if signature.asyncness.is_some() { "async fn" } else { "fn" };
    format!("{keyword} {}({}) {}", signature.ident, inputs.join(", "), text(&signature.output))
        .trim_end()
        .to_owned()
}

fn literal(owner: &str, names: &BTreeSet<String>) -> String {
    format!("{owner} is constructed from {{{}}}", Vec::from_iter(names.iter().cloned()).join(", "))
}

/// Lists each public field. If users can write a literal, which needs every field, also lists them as one fact.
fn fields(owner: &str, fields: &Fields, attributes: &[Attribute], is_variant: bool) -> Vec<String> {
    let public =
        fields.iter().enumerate().filter(|(_, field)| is_variant || is_public(&field.vis, &field.attrs));
    let name = |position: usize, field: &syn::Field| field.ident.as_ref().map_or(position.to_string(), text);
    let names: BTreeSet<_> = public.clone().map(|(position, field)| name(position, field)).collect();
    let is_exhaustive = !attributes.iter().any(|attribute| attribute.path().is_ident("non_exhaustive"));
    public
        .map(|(position, field)| format!("{owner}.{}: {}", name(position, field), text(&field.ty)))
        .chain((is_exhaustive && names.len() == fields.len()).then(|| literal(owner, &names)))
        .collect()
}

fn imported(tree: &UseTree) -> Vec<String> {
    match tree {
        UseTree::Path(path) => imported(&path.tree),
        UseTree::Name(name) => vec![text(&name.ident)],
        UseTree::Rename(rename) => vec![text(&rename.rename)],
        UseTree::Group(group) => group.items.iter().flat_map(imported).collect(),
        UseTree::Glob(_) => Vec::new(),
    }
}

/// The names that an item exports from its module, and the facts about its definition.
fn describe(item: &Item) -> (Vec<String>, Vec<String>) {
    let named = |ident: &syn::Ident, facts| (vec![text(ident)], facts);
    match item {
        Item::Use(item) if is_public(&item.vis, &item.attrs) => (imported(&item.tree), Vec::new()),
        Item::Fn(item) if is_public(&item.vis, &item.attrs) => {
            named(&item.sig.ident, vec![function(&item.sig)])
        }
        Item::Const(item) if is_public(&item.vis, &item.attrs) => named(&item.ident, Vec::new()),
        Item::Type(item) if is_public(&item.vis, &item.attrs) => named(&item.ident, Vec::new()),
        Item::Struct(item) if is_public(&item.vis, &item.attrs) => {
            named(&item.ident, fields(&text(&item.ident), &item.fields, &item.attrs, false))
        }
        Item::Enum(item) if is_public(&item.vis, &item.attrs) => {
            let variants = item.variants.iter().flat_map(|variant| {
                let name = format!("{}::{}", item.ident, variant.ident);
                fields(&name, &variant.fields, &variant.attrs, true).into_iter().chain([name])
            });
            named(&item.ident, variants.collect())
        }
        Item::Trait(item) if is_public(&item.vis, &item.attrs) => {
            let methods = item.items.iter().filter_map(|member| match member {
                TraitItem::Fn(method) if !is_hidden(&method.attrs) => {
                    let kind = if method.default.is_some() { "provides" } else { "has" };
                    Some(format!("{} {kind} {}", item.ident, function(&method.sig)))
                }
                _ => None,
            });
            named(&item.ident, methods.collect())
        }
        Item::Impl(item) if !is_hidden(&item.attrs) => {
            let members = item.items.iter().filter_map(|member| match member {
                ImplItem::Fn(method) if is_public(&method.vis, &method.attrs) => Some(function(&method.sig)),
                ImplItem::Const(constant) if is_public(&constant.vis, &constant.attrs) => {
                    Some(text(&constant.ident))
                }
                _ => None,
            });
            (Vec::new(), members.map(|member| format!("{} has {member}", text(&item.self_ty))).collect())
        }
        _ => (Vec::new(), Vec::new()),
    }
}

/// Adds a module's facts. `path` is its name if users can name it. Definitions are listed by crate, so they can move.
fn add_module(name: &str, path: Option<&str>, file: &Path, facts: &mut BTreeSet<String>) {
    let source = fs::read_to_string(file).unwrap_or_else(|error| panic!("{}: {error}", file.display()));
    for item in syn::parse_file(&source).expect("valid Rust").items {
        let (exports, definition) = describe(&item);
        facts.extend(
            path.iter().flat_map(|path| exports.iter().map(move |export| format!("{path}::{export}"))),
        );
        facts.extend(definition.iter().map(|fact| format!("{name}: {fact}")));
        let Item::Mod(module) = &item else { continue };
        if module.content.is_none()
            && !is_hidden(&module.attrs)
            && !["bindings", "backend"].contains(&&*text(&module.ident))
        {
            let is_root = file.ends_with("lib.rs") || file.ends_with("mod.rs");
            let base = if is_root { file.with_file_name("") } else { file.with_extension("") }
                .join(text(&module.ident));
            let file =
                if base.join("mod.rs").exists() { base.join("mod.rs") } else { base.with_extension("rs") };
            let path =
                path.filter(|_| is_public(&module.vis, &[])).map(|path| format!("{path}::{}", module.ident));
            add_module(name, path.as_deref(), &file, facts);
        }
    }
}

/// Adds the literals of the protobuf messages that the client's API names.
fn add_messages(facts: &mut BTreeSet<String>) {
    let of_client = facts.iter().filter(|fact| fact.starts_with("client:"));
    let words = of_client.flat_map(|fact| fact.split(|character: char| !character.is_alphanumeric()));
    let words: BTreeSet<String> = words.map(str::to_owned).collect();
    for (name, fields) in client_message_fields().iter().filter(|(name, _)| words.contains(*name)) {
        facts.insert(literal(&format!("client: v1::{name}"), fields));
    }
}

#[test]
fn a_new_field_removes_a_fact_only_if_it_breaks_a_literal() {
    for (item, added, breaks) in [
        ("pub struct A { pub a: u8, NEW }", "pub b: u8", true),
        ("pub struct A { pub a: u8, NEW }", "b: u8", true),
        ("pub struct A(pub u8, NEW);", "pub u8", true),
        ("pub enum A { B { a: u8, NEW } }", "b: u8", true),
        ("#[non_exhaustive] pub enum A { B NEW }", "(u8)", true),
        ("pub struct A { a: u8, NEW }", "pub b: u8", false),
        ("#[non_exhaustive] pub struct A { pub a: u8, NEW }", "pub b: u8", false),
    ] {
        let [before, after] =
            ["", added].map(|new| describe(&syn::parse_str(&item.replace("NEW", new)).unwrap()).1);
        assert_eq!(before.iter().any(|fact| !after.contains(fact)), breaks, "{item} with {added}");
    }
}

#[test]
fn rust_libraries_keep_their_public_api() {
    let mut facts = BTreeSet::new();
    for (name, file) in CRATES {
        add_module(
            name,
            Some(name),
            &Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(file),
            &mut facts,
        );
    }
    add_messages(&mut facts);
    assert_still_offered("api-rust", &facts);
}
