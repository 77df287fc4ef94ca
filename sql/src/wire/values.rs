//! Values in the text and the binary format. Type ids are from PostgreSQL's `pg_type.dat`.

use crate::error::{Error, Result, SqlState, unsupported};
use crate::value::{DAY_MICROS, MICROS_TO_2000, Numeric, Type, Value};

const UNKNOWN: u32 = 705;
// The signs of a binary numeric. The others are for NaN and the infinities.
const POSITIVE: u16 = 0;
const NEGATIVE: u16 = 0x4000;

pub(super) fn oid_and_size(of: Type) -> (u32, i16) {
    match of {
        Type::Boolean => (16, 1),
        Type::Integer => (20, 8),
        Type::Real => (701, 8),
        Type::Text => (25, -1),
        Type::Timestamp => (1114, 8),
        Type::Timestamptz => (1184, 8),
        Type::Date => (1082, 4),
        Type::Numeric => (1700, -1),
    }
}

/// The type for a client's type id, or `None` if the client leaves it open.
pub(super) fn type_of(oid: u32) -> Result<Option<Type>> {
    Ok(Some(match oid {
        0 | UNKNOWN => return Ok(None),
        16 => Type::Boolean,
        20 | 21 | 23 => Type::Integer,
        700 | 701 => Type::Real,
        19 | 25 | 1042 | 1043 => Type::Text,
        1082 => Type::Date,
        1114 => Type::Timestamp,
        1184 => Type::Timestamptz,
        1700 => Type::Numeric,
        _ => return Err(unsupported(format_args!("a parameter with the type id {oid}"))),
    }))
}

/// The format codes of a `Bind`. A single code applies to all values, and none means text.
#[derive(Default)]
pub(super) struct Formats(Vec<i16>);

impl Formats {
    pub(super) fn new(codes: Vec<i16>, values: usize) -> Result<Self> {
        if (codes.len() > 1 && codes.len() != values) || codes.iter().any(|code| !matches!(code, 0 | 1)) {
            return Err(SqlState::ProtocolViolation.error("the format codes do not match their values"));
        }
        Ok(Self(codes))
    }

    pub(super) fn is_binary(&self, at: usize) -> bool {
        self.0.get(at).or(self.0.first()) == Some(&1)
    }
}

pub(super) fn utf8(bytes: &[u8]) -> Result<&str> {
    let text = str::from_utf8(bytes).ok().filter(|text| !text.contains('\0'));
    text.ok_or_else(|| SqlState::CharacterNotInRepertoire.error("a text must be UTF-8, without a zero byte"))
}

/// Whether a text is a timestamp outside UTC.
pub(super) fn has_offset(bytes: &[u8]) -> bool {
    let micros = |of| Value::from(utf8(bytes).ok()?).cast(of).ok()?.micros();
    micros(Type::Timestamp) != micros(Type::Timestamptz)
}

/// Returns `None` for `NULL`.
pub(super) fn encode(value: &Value, is_binary: bool) -> Option<Vec<u8>> {
    Some(match value {
        Value::Null => return None,
        Value::Boolean(truth) if is_binary => vec![(*truth).into()],
        Value::Integer(number) if is_binary => number.to_be_bytes().into(),
        Value::Real(number) if is_binary => number.to_be_bytes().into(),
        Value::Numeric(number) if is_binary => encode_numeric(number),
        Value::Date(days) if is_binary => ((days - MICROS_TO_2000 / DAY_MICROS) as i32).to_be_bytes().into(),
        Value::Timestamp(micros) | Value::Timestamptz(micros) if is_binary => {
            (micros - MICROS_TO_2000).to_be_bytes().into()
        }
        _ => value.to_string().into(),
    })
}

pub(super) fn decode(bytes: &[u8], oid: u32, is_binary: bool) -> Result<Value> {
    let of = type_of(oid)?.unwrap_or(Type::Text);
    if !is_binary || of == Type::Text {
        return Value::from(utf8(bytes)?).cast(of);
    }
    let since_2000 = |micros: i64| Value::of_micros(micros.saturating_add(MICROS_TO_2000), of);
    Ok(match (of, bytes) {
        (Type::Numeric, _) => Value::Numeric(decode_numeric(bytes)?),
        (Type::Boolean, [byte]) => Value::Boolean(*byte != 0),
        (Type::Integer, &[a, b]) => Value::Integer(i16::from_be_bytes([a, b]).into()),
        (Type::Integer, &[a, b, c, d]) => Value::Integer(i32::from_be_bytes([a, b, c, d]).into()),
        (Type::Real, &[a, b, c, d]) => Value::Real(f32::from_be_bytes([a, b, c, d]).into()),
        (Type::Date, &[a, b, c, d]) => {
            since_2000(i64::from(i32::from_be_bytes([a, b, c, d])).saturating_mul(DAY_MICROS))?
        }
        _ => match (of, bytes.try_into()) {
            (Type::Integer, Ok(bytes)) => Value::Integer(i64::from_be_bytes(bytes)),
            (Type::Real, Ok(bytes)) => Value::Real(f64::from_be_bytes(bytes)),
            (Type::Timestamp | Type::Timestamptz, Ok(bytes)) => since_2000(i64::from_be_bytes(bytes))?,
            _ => return Err(malformed(bytes, of)),
        },
    })
}

fn malformed(bytes: &[u8], of: Type) -> Error {
    SqlState::InvalidBinaryRepresentation.error(format_args!("{} bytes are no binary {of}", bytes.len()))
}

/// The layout is that of `numeric_send`.
fn encode_numeric(number: &Numeric) -> Vec<u8> {
    let (groups, weight) = number.groups();
    let sign = if number.is_negative() { NEGATIVE } else { POSITIVE };
    let header = [groups.len() as u16, weight.cast_unsigned(), sign, number.scale() as u16];
    header.into_iter().chain(groups).flat_map(u16::to_be_bytes).collect()
}

fn decode_numeric(bytes: &[u8]) -> Result<Numeric> {
    let (pairs, rest) = bytes.as_chunks();
    let words = Vec::from_iter(pairs.iter().copied().map(u16::from_be_bytes));
    let [count, weight, sign, scale, ref groups @ ..] = words[..] else {
        return Err(malformed(bytes, Type::Numeric));
    };
    if !rest.is_empty() || groups.len() != usize::from(count) || groups.iter().any(|group| *group >= 10_000) {
        return Err(malformed(bytes, Type::Numeric));
    }
    let number = Numeric::of_groups(groups, weight.cast_signed(), scale)?;
    match sign {
        POSITIVE => Ok(number),
        NEGATIVE => Ok(number.negated()),
        _ => Err(unsupported("NaN or infinity")),
    }
}
