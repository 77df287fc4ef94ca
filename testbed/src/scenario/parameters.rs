//! Decodes the keys that are specific to a fault kind. The table of faults defines them.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::time::Duration;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};

use super::decode::{Decode, TableFields, TomlValue, WithSpan};
use super::diagnostic::ProblemList;
use super::fault;
use super::scalar::{
    BitRate, ByteSize, ClockDriftPpm, Multiplier, Proportion, RandomizableField, ScalarValue,
};
use crate::commands::fault_kinds;
use crate::plan::{Draw, KindInfo, Measure, Setting, Unit, Word};

/// The kind-specific values given for one fault.
#[derive(Clone, Debug)]
pub(crate) struct FaultParameters {
    pub(super) measures: Vec<(Measure, WithSpan<Draw<f64>>)>,
    pub(super) settings: Vec<(Setting, WithSpan<Draw<Word>>)>,
}

impl FaultParameters {
    pub(super) fn keys() -> impl Iterator<Item = &'static str> {
        Measure::ALL.map(Measure::name).into_iter().chain(Setting::ALL.map(Setting::name))
    }

    pub(super) fn read(fields: &TableFields<'_, '_>, problems: &mut ProblemList) -> Option<Self> {
        let given = |name| fields.get(name).into_iter();
        let measures = Measure::ALL
            .into_iter()
            .flat_map(|measure| given(measure.name()).map(move |node| (measure, node)));
        let measures: Vec<_> = measures
            .map(|(measure, node)| {
                Some((
                    measure,
                    WithSpan { value: number(measure.unit(), node, problems)?, span: node.span() },
                ))
            })
            .collect();
        let settings = Setting::ALL
            .into_iter()
            .flat_map(|setting| given(setting.name()).map(move |node| (setting, node)));
        let settings: Vec<_> = settings
            .map(|(setting, node)| {
                Some((
                    setting,
                    WithSpan { value: RandomizableField::decode(node, problems)?.0, span: node.span() },
                ))
            })
            .collect();
        Some(Self {
            measures: measures.into_iter().collect::<Option<_>>()?,
            settings: settings.into_iter().collect::<Option<_>>()?,
        })
    }
}

/// Decodes a quantity and converts it to the unit used in specs.
fn number(unit: Unit, node: &TomlValue<'_>, problems: &mut ProblemList) -> Option<Draw<f64>> {
    fn read<T: ScalarValue>(
        node: &TomlValue<'_>,
        problems: &mut ProblemList,
        plain: fn(T) -> f64,
    ) -> Option<Draw<f64>> {
        RandomizableField::decode(node, problems).map(|drawn| drawn.map(plain))
    }
    match unit {
        Unit::Share => read(node, problems, |share: Proportion| share.0),
        Unit::Times => read(node, problems, |factor: Multiplier| factor.0),
        Unit::Seconds => read(node, problems, |time: Duration| time.as_secs_f64()),
        Unit::Ppm => read(node, problems, |drift: ClockDriftPpm| drift.0),
        Unit::BytesPerSecond => read(node, problems, |rate: BitRate| rate.0 as f64),
        Unit::Bytes => read(node, problems, |size: ByteSize| size.0 as f64),
        Unit::Count => read(node, problems, |count: u32| f64::from(count)),
    }
}

impl JsonSchema for FaultParameters {
    fn schema_name() -> Cow<'static, str> {
        "Parameters".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let mut properties = serde_json::Map::new();
        let mut add = |name: &str, about: &str, mut schema: Schema| {
            schema.insert("description".to_owned(), about.into());
            properties.insert(name.to_owned(), schema.to_value());
        };
        for measure in Measure::ALL {
            let number = match measure.unit() {
                Unit::Share => generator.subschema_for::<Option<RandomizableField<Proportion>>>(),
                Unit::Times => generator.subschema_for::<Option<RandomizableField<Multiplier>>>(),
                Unit::Seconds => generator.subschema_for::<Option<RandomizableField<Duration>>>(),
                Unit::Ppm => generator.subschema_for::<Option<RandomizableField<ClockDriftPpm>>>(),
                Unit::BytesPerSecond => generator.subschema_for::<Option<RandomizableField<BitRate>>>(),
                Unit::Bytes => generator.subschema_for::<Option<RandomizableField<ByteSize>>>(),
                Unit::Count => generator.subschema_for::<Option<RandomizableField<u32>>>(),
            };
            add(measure.name(), measure.about(), number);
        }
        for setting in Setting::ALL {
            let word = json_schema!({"type": "string", "enum": words(setting)});
            let one_of = json_schema!({
                "type": "object",
                "properties": {"one_of": {"type": "array", "items": word, "minItems": 1}},
                "required": ["one_of"],
                "additionalProperties": false,
            });
            add(setting.name(), setting.about(), json_schema!({"anyOf": [word, one_of]}));
        }
        let own: Vec<Schema> = fault_kinds().map(own).collect();
        json_schema!({"type": "object", "properties": properties, "allOf": own})
    }
}

/// A schema that forbids the keys of other kinds.
fn own(info: &KindInfo) -> Schema {
    let own = fault::keys(info);
    let all = ["groups", "for", "restart-after"].into_iter().chain(FaultParameters::keys());
    let others: BTreeMap<_, _> = all.filter(|key| !own.contains(key)).map(|key| (key, false)).collect();
    json_schema!({
        "if": {"properties": {"kind": {"const": info.name}}, "required": ["kind"]},
        "then": {"properties": others},
    })
}

/// The values of a setting, over all fault kinds.
fn words(setting: Setting) -> Vec<&'static str> {
    let settings = fault_kinds().flat_map(|info| info.settings).filter(|(known, _)| *known == setting);
    let mut words: Vec<Word> = settings.flat_map(|(_, words)| *words).copied().collect();
    words.sort();
    words.dedup();
    words.into_iter().map(Word::name).collect()
}
