//! Expands `#[events]` and `#[rejections]`, which declare externally tagged serde enums.

use crate::{conditions, derives, doc_comment, fail, has_name, take_attributes};
use proc_macro2::TokenStream;
use quote::quote;
use syn::{ItemEnum, Result};

pub(crate) fn events(item: &ItemEnum) -> Result<TokenStream> {
    let (name, item) = (&item.ident, tagged(item, "snake_case")?);
    Ok(quote!(#item impl ::quorate_typed::Events for #name {}))
}

pub(crate) fn rejections(mut item: ItemEnum) -> Result<TokenStream> {
    let mut arms = Vec::new();
    for variant in &mut item.variants {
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
    let (name, item) = (&item.ident, tagged(&item, "SCREAMING_SNAKE_CASE")?);
    Ok(quote! {
        #item
        impl ::quorate_typed::Rejections for #name {
            #[allow(unused_variables)]
            fn message(&self) -> ::std::string::String {
                match *self { #(#arms,)* }
            }
        }
    })
}

fn tagged(item: &ItemEnum, case: &str) -> Result<TokenStream> {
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
    let derives = derives();
    Ok(quote!(#derives #[serde(rename_all = #case)] #item))
}
