//! `confluent.type.Decimal`: the bytes of an unscaled value, a precision and a scale.

use serde_json::Value;

use super::encoding::Raw;
use crate::avro::decimal;
use crate::fault::Fault;
use crate::json_value::Json;

pub(super) const NAME: &str = "confluent.type.Decimal";

/// The message for a numeral in a string. Its digits give the scale and the precision, as those of Java's `BigDecimal` do.
pub(super) fn encode(json: &Value) -> Result<Vec<u8>, Fault> {
    let text = Json::String(json.as_str().unwrap_or_default().to_owned());
    let parsed = decimal::digits_of(&text).and_then(|digits| {
        let scale = decimal::scale_of(digits)?;
        Some((decimal::unscaled(digits, decimal::DIGITS_MAX, scale)?, scale))
    });
    let (unscaled, scale) = parsed
        .ok_or_else(|| Fault::new("expected a decimal in quotes, such as \"12.30\": its digits give the scale"))?;

    let mut out = Vec::new();
    Raw::Bytes(&unscaled.to_signed_bytes_be()).put_field(1, &mut out);
    Raw::Varint(unscaled.magnitude().to_string().len() as u64).put_field(2, &mut out);
    if scale != 0 {
        Raw::Varint(scale.cast_unsigned()).put_field(3, &mut out);
    }
    Ok(out)
}

/// The JSON number for the fields of a message.
pub(super) fn show(unscaled: &[u8], scale: i32) -> Option<String> {
    let digits =
        decimal::show(if unscaled.is_empty() { &[0] } else { unscaled }, decimal::DIGITS_MAX, scale.max(0) as u32)?;
    Some(if scale < 0 { format!("{digits}e{}", scale.unsigned_abs()) } else { digits })
}
