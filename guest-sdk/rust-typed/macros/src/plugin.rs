//! Expands `#[plugin]` on an `impl` block.

use crate::{conditions, fail, has_name, is_type, method, take_attributes};
use proc_macro2::TokenStream;
use quote::{quote, quote_spanned};
use std::num::NonZeroU32;
use syn::{
    Attribute, ImplItem, ImplItemFn, ItemImpl, LitInt, PathArguments, Result, Type, parse::Parser,
    parse_quote,
};

pub(crate) fn expand(options: TokenStream, mut block: ItemImpl) -> Result<TokenStream> {
    let never: Type = parse_quote!(::quorate_typed::Never);
    let (mut events, mut rejections) = (never.clone(), never);
    let mut admits_operators = false;
    syn::meta::parser(|option| {
        match option.path.get_ident() {
            Some(name) if name == "events" => events = option.value()?.parse()?,
            Some(name) if name == "rejections" => rejections = option.value()?.parse()?,
            Some(name) if name == "operators" => admits_operators = true,
            _ => return Err(option.error("expected `events = ENUM`, `rejections = ENUM` or `operators`")),
        }
        Ok(())
    })
    .parse2(options)?;
    let plugin = block.self_ty.clone();
    if block.trait_.is_some() || !block.generics.params.is_empty() {
        return fail(plugin, "`#[plugin]` needs an `impl` block without a trait or generics");
    }

    let (mut methods, mut tables, mut indexes, mut migration) = (Vec::new(), Vec::new(), Vec::new(), None);
    for item in &mut block.items {
        match item {
            ImplItem::Const(table) if is_type(&table.ty, "Table") => {
                let (name, conditions) = (&table.ident, conditions(&table.attrs));
                tables.push(quote!(#conditions Self::#name.definition()));
            }
            ImplItem::Const(index) if is_index(&index.ty) => {
                let (name, conditions) = (&index.ident, conditions(&index.attrs));
                indexes.push(quote!(#conditions <#plugin>::#name.definition()));
            }
            ImplItem::Fn(function) => {
                let markers = ["command", "query", "scheduled", "callback", "migrate"];
                match &take_attributes(&mut function.attrs, &markers)[..] {
                    [] => {}
                    [marker] if !has_name(marker, &["migrate"]) => {
                        methods.push(method::expand(&plugin, marker, function)?);
                    }
                    [marker] if migration.is_none() => migration = Some(migrate(marker, function)?),
                    [marker] => {
                        return fail(marker, "a plugin has one migration; branch on its parameter `from`");
                    }
                    [_, extra, ..] => {
                        return fail(extra, "a method has one kind; share code through a plain function");
                    }
                }
            }
            _ => {}
        }
    }
    let indexes = (!indexes.is_empty()).then(|| indexes_constant(&plugin, &indexes));
    let args = methods.iter().map(|method| &method.args);
    let entries = methods.iter().map(|method| &method.entry);
    let calls = methods.iter().map(|method| &method.call);
    let is_routed = methods.iter().any(|method| method.has_routing_key);
    let (routed, resharding) = is_routed
        .then(|| (quote!(impl ::quorate_typed::private::Routed for #plugin {}), quote!(resharding)))
        .unzip();
    let kinds: Vec<_> = methods.iter().filter_map(|method| method.access.as_ref()).flatten().collect();
    let checks_roles = admits_operators || !kinds.is_empty();
    let user = kinds.iter().any(|kind| *kind == "user").then(|| quote!(user,));
    Ok(quote! {
        #block

        #[allow(dead_code, non_camel_case_types, private_interfaces, unused_qualifications, clippy::all, clippy::pedantic)]
        const _: () = {
            #(#args)*

            impl ::quorate_typed::Plugin for #plugin {
                type Event = #events;
                type Rejection = #rejections;
                const METHODS: &'static [::quorate_typed::private::Method<Self>] = &[#(#entries),*];
                const CHECKS_ROLES: bool = #checks_roles;
                const TABLES: &'static [::quorate_typed::private::TableDefinition] = &[#(#tables),*];
                #indexes
                #migration
            }
            #routed
            // Evaluates the constants, so that `cargo check` reports invalid names and indexes.
            const _: usize = <#plugin as ::quorate_typed::Plugin>::METHODS.len()
                + <#plugin as ::quorate_typed::Plugin>::TABLES.len()
                + <#plugin as ::quorate_typed::Plugin>::INDEXES.definitions.len();

            // Requests the upgrade timer. A plugin without indexes needs it to delete those of its predecessor.
            // The linker would drop an empty section.
            #[cfg(target_arch = "wasm32")]
            #[unsafe(link_section = "quorate:upgrade-timer")]
            static __UPGRADE_TIMER: [u8; 1] = [0];

            #[derive(Clone, Copy)]
            pub(crate) struct __Calls;
            impl __Calls { #(#calls)* }

            impl #plugin {
                /// Builds calls of this plugin's methods, for scheduling, messages and tests.
                pub(crate) fn call() -> __Calls { __Calls }
            }

            ::quorate_typed::raw::export_store_machine!(::quorate_typed::Machine<#plugin>, answers, timers, upgrade, #user #resharding);
        };
    })
}

/// Whether a type is `Index<K, V, I>` or `UniqueIndex<K, V, I>`. A plugin may have an `Index` type of its own.
fn is_index(ty: &Type) -> bool {
    let Type::Path(path) = ty else { return false };
    let arguments = path.path.segments.last().map(|last| &last.arguments);
    (is_type(ty, "Index") || is_type(ty, "UniqueIndex"))
        && matches!(arguments, Some(PathArguments::AngleBracketed(list)) if list.args.len() == 3)
}

fn indexes_constant(plugin: &Type, definitions: &[TokenStream]) -> TokenStream {
    let private = quote!(::quorate_typed::private);
    quote! {
        const INDEXES: &'static #private::Indexes = {
            const SORTED: &[#private::IndexDefinition] =
                &#private::checked_indexes([#(#definitions),*], <#plugin as ::quorate_typed::Plugin>::TABLES);
            const BYTES: usize = #private::built_state::<0>(SORTED).1;
            &#private::Indexes { definitions: SORTED, built_state: &#private::built_state::<BYTES>(SORTED).0 }
        };
    }
}

fn migrate(marker: &Attribute, function: &ImplItemFn) -> Result<TokenStream> {
    let version = marker.parse_args_with(|input: syn::parse::ParseStream| {
        let (name, _, value): (syn::Ident, syn::Token![=], LitInt) =
            (input.parse()?, input.parse()?, input.parse()?);
        Ok((name == "version").then_some(value.base10_parse::<NonZeroU32>()?.get()))
    });
    let Ok(Some(version)) = version else {
        return fail(marker, "expected `#[migrate(version = N)]`, where N is at least 1");
    };
    let (name, conditions) = (&function.sig.ident, conditions(&function.attrs));
    Ok(quote_spanned! {name.span()=>
        #conditions const STATE_VERSION: u32 = #version;
        #conditions const MIGRATE: ::quorate_typed::private::Migrate = Self::#name;
    })
}
