//! Makes sample values from the definition of a type, so that each variant of each enum in it
//! occurs. A list that people write would miss new variants.

use std::any::type_name;
use std::collections::BTreeSet;

use serde::de::value::{Error, StrDeserializer};
use serde::de::{self, DeserializeOwned, DeserializeSeed, Deserializer, Visitor};

type Names = &'static [&'static str];

/// A deserializer that invents its input. Lists, maps and options get one element.
#[derive(Default)]
pub(crate) struct Sampler {
    /// Enums whose variants have samples, or are in `planned`.
    seen: BTreeSet<&'static str>,
    /// For each sample to come, the variants of its first enums. Further enums get their first one.
    planned: Vec<Vec<&'static str>>,
    plan: Vec<&'static str>,
    /// Variants of the present sample so far.
    chosen: Vec<&'static str>,
    /// Gives the fields of a sample different values.
    counter: u8,
}

impl Sampler {
    /// Returns samples, each named by its variants. Skips the enums of earlier calls.
    pub(crate) fn samples<T: DeserializeOwned>(&mut self) -> Vec<(Vec<&'static str>, T)> {
        let mut samples = Vec::new();
        self.planned.push(Vec::new());
        while let Some(plan) = self.planned.pop() {
            // From 128 on, a byte and a wider number have different encodings.
            (self.plan, self.counter) = (plan, 128);
            let sample = T::deserialize(&mut *self).unwrap();
            samples.push((std::mem::take(&mut self.chosen), sample));
        }
        samples
    }
}

/// Defines methods of a deserializer, whose signatures differ only in some arguments.
macro_rules! methods {
    ($self:ident, $visitor:ident; $($name:ident($($arg:tt: $type:ty),*) => $body:expr;)*) => {$(
        fn $name<V: Visitor<'de>>($self, $($arg: $type,)* $visitor: V) -> Result<V::Value, Error> {
            $body
        }
    )*};
}

impl<'de> Deserializer<'de> for &mut Sampler {
    type Error = Error;

    serde::forward_to_deserialize_any! {
        i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char unit_struct identifier ignored_any
    }

    methods! { self, visitor;
        deserialize_any() => {
            self.counter += 1;
            visitor.visit_u8(self.counter)
        };
        deserialize_bool() => visitor.visit_bool(true);
        deserialize_str() => visitor.visit_str("ab");
        deserialize_string() => visitor.visit_str("ab");
        deserialize_bytes() => visitor.visit_bytes(&[0, 255]);
        deserialize_byte_buf() => visitor.visit_bytes(&[0, 255]);
        deserialize_unit() => visitor.visit_unit();
        deserialize_option() => visitor.visit_some(self);
        deserialize_seq() => visitor.visit_seq(Elements(self, 1));
        deserialize_map() => visitor.visit_map(Elements(self, 1));
        deserialize_tuple(count: usize) => visitor.visit_seq(Elements(self, count));
        deserialize_newtype_struct(name: &str) => match name {
            "JsonText" => visitor.visit_newtype_struct(StrDeserializer::new("{}")),
            _ => visitor.visit_newtype_struct(self),
        };
        deserialize_tuple_struct(_: &str, count: usize) => self.deserialize_tuple(count, visitor);
        deserialize_struct(_: &str, fields: Names) => self.deserialize_tuple(fields.len(), visitor);
        deserialize_enum(_: &str, variants: Names) => {
            if self.seen.insert(type_name::<V::Value>()) {
                let others = variants[1..].iter().rev();
                self.planned.extend(others.map(|other| [&self.chosen[..], &[other]].concat()));
            }
            self.chosen.push(self.plan.get(self.chosen.len()).unwrap_or(&variants[0]));
            visitor.visit_enum(self)
        };
    }

    fn is_human_readable(&self) -> bool {
        false
    }
}

impl<'de> de::EnumAccess<'de> for &mut Sampler {
    type Error = Error;
    type Variant = Self;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self), Error> {
        Ok((seed.deserialize(StrDeserializer::new(self.chosen.last().unwrap()))?, self))
    }
}

impl<'de> de::VariantAccess<'de> for &mut Sampler {
    type Error = Error;

    fn unit_variant(self) -> Result<(), Error> {
        Ok(())
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, Error> {
        seed.deserialize(self)
    }

    methods! { self, visitor;
        tuple_variant(count: usize) => self.deserialize_tuple(count, visitor);
        struct_variant(fields: Names) => self.deserialize_tuple(fields.len(), visitor);
    }
}

/// This many more elements or fields.
struct Elements<'a>(&'a mut Sampler, usize);

impl<'de> de::SeqAccess<'de> for Elements<'_> {
    type Error = Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, Error> {
        let Some(left) = self.1.checked_sub(1) else { return Ok(None) };
        self.1 = left;
        seed.deserialize(&mut *self.0).map(Some)
    }
}

impl<'de> de::MapAccess<'de> for Elements<'_> {
    type Error = Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(
        &mut self,
        seed: S,
    ) -> Result<Option<S::Value>, Error> {
        de::SeqAccess::next_element_seed(self, seed)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Error> {
        seed.deserialize(&mut *self.0)
    }
}
