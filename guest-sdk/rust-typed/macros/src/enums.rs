//! Expands `#[events]` and `#[rejections]`, which declare externally tagged serde enums.

use crate::{conditions, derives, doc_comment, fail, has_name, take_attributes};
use proc_macro2::TokenStream;
use quote::quote;
use syn::{Fields, ItemEnum, Result, Variant, parse_quote};

pub(crate) fn events(item: &ItemEnum) -> Result<TokenStream> {
    check_tagging(item)?;
    let (name, item) = (&item.ident, tagged(item, "snake_case"));
    Ok(quote!(#item impl ::quorate_typed::Events for #name {}))
}

pub(crate) fn rejections(mut item: ItemEnum) -> Result<TokenStream> {
    check_tagging(&item)?;
    let (mut arms, mut conversion) = (Vec::new(), None);
    if let Some(Variant { ident, attrs, .. }) = index_variant(&mut item)? {
        let (name, conditions) = (&item.ident, conditions(&attrs));
        arms.push(quote!(#conditions Self::#ident(ref error) => ::quorate_typed::Rejections::message(error)));
        conversion = Some(quote! {
            #conditions
            impl ::std::convert::From<::quorate_typed::IndexError> for #name {
                fn from(error: ::quorate_typed::IndexError) -> Self {
                    Self::#ident(error)
                }
            }
        });
    }
    let own_variants = item.variants.len() - arms.len();
    for variant in item.variants.iter_mut().take(own_variants) {
        let (name, doc) = (&variant.ident, doc_comment(&variant.attrs).replace('\n', " "));
        let message: TokenStream = match take_attributes(&mut variant.attrs, &["message"]).pop() {
            Some(message) => message.parse_args()?,
            None if doc.is_empty() => quote!("{}", ::std::stringify!(#name)),
            None => quote!("{}", #doc),
        };
        let fields = variant.fields.iter().filter_map(|field| field.ident.as_ref());
        let conditions = conditions(&variant.attrs);
        arms.push(quote!(#conditions Self::#name { #(ref #fields,)* .. } => ::std::format!(#message)));
    }
    let (name, item) = (&item.ident, tagged(&item, "SCREAMING_SNAKE_CASE"));
    Ok(quote! {
        #item
        #conversion
        impl ::quorate_typed::Rejections for #name {
            #[allow(unused_variables)]
            fn message(&self) -> ::std::string::String {
                match *self { #(#arms,)* }
            }
        }
    })
}

/// Returns the variant with `#[index]`, after giving it the codes of its `IndexError` instead of its own.
fn index_variant(item: &mut ItemEnum) -> Result<Option<Variant>> {
    let count = item.variants.len();
    for (position, variant) in item.variants.iter_mut().enumerate() {
        if take_attributes(&mut variant.attrs, &["index"]).is_empty() {
            continue;
        }
        // serde requires an untagged variant to be the last.
        if position + 1 < count
            || !matches!(&variant.fields, Fields::Unnamed(fields) if fields.unnamed.len() == 1)
        {
            return fail(
                &variant.ident,
                "`#[index]` needs the last variant, in the form `Index(IndexError)`",
            );
        }
        variant.attrs.extend([parse_quote!(#[serde(untagged)]), parse_quote!(#[schemars(skip)])]);
        return Ok(Some(variant.clone()));
    }
    Ok(None)
}

fn check_tagging(item: &ItemEnum) -> Result<()> {
    if !item.generics.params.is_empty() {
        return fail(&item.generics, "events and rejections cannot be generic");
    }
    let attributes = item.attrs.iter().chain(item.variants.iter().flat_map(|variant| &variant.attrs));
    for attribute in attributes.filter(|attribute| has_name(attribute, &["serde"])) {
        let mut tokens = attribute.meta.require_list()?.tokens.clone().into_iter();
        if let Some(token) = tokens.find(|token| matches!(&*token.to_string(), "tag" | "untagged")) {
            return fail(
                token,
                "the variant's name is the topic or code, so the enum cannot have other tagging",
            );
        }
    }
    Ok(())
}

fn tagged(item: &ItemEnum, case: &str) -> TokenStream {
    let derives = derives();
    quote!(#derives #[serde(rename_all = #case)] #item)
}
