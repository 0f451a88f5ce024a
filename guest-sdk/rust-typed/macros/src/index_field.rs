//! Expands `#[derive(IndexField)]`.

use crate::fail;
use proc_macro2::TokenStream;
use quote::quote;
use syn::{Data, DataStruct, DeriveInput, Fields, Result};

pub(crate) fn expand(item: &DeriveInput) -> Result<TokenStream> {
    let name = &item.ident;
    let kind = match &item.data {
        Data::Enum(item) if item.variants.iter().all(|variant| matches!(variant.fields, Fields::Unit)) => {
            quote!(::quorate_typed::private::FieldType::String)
        }
        Data::Struct(DataStruct { fields: Fields::Unnamed(fields), .. }) if fields.unnamed.len() == 1 => {
            let inner = &fields.unnamed[0].ty;
            quote!(<#inner as ::quorate_typed::IndexField>::TYPE)
        }
        _ => return fail(name, "only an enum of unit variants or a newtype can be an indexed field"),
    };
    let (parameters, arguments, conditions) = item.generics.split_for_impl();
    Ok(quote! {
        impl #parameters ::quorate_typed::IndexField for #name #arguments #conditions {
            const TYPE: ::quorate_typed::private::FieldType = #kind;
        }

        impl #parameters ::quorate_typed::AsKey<Self> for #name #arguments #conditions {
            fn push(&self, bytes: &mut ::std::vec::Vec<u8>) {
                ::quorate_typed::private::push_field(self, bytes);
            }
        }
    })
}
