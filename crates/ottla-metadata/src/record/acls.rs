//! The encoding of ACLs and of their marks. **This shapes bytes on disk and between nodes.**

use ottla_base::Principal;

use super::AclMarkRecord;
use super::codec::{DecodeError, Reader, Writer};
use crate::{Acl, AclOperation, AclPermission, AclResourceType, PatternType};

pub(super) fn encode(acl: &Acl, w: &mut Writer<'_>) {
    let codes = [acl.resource_type.code(), acl.pattern_type.code(), acl.operation.code(), acl.permission.code()];
    w.0.extend(codes.map(i8::cast_unsigned));
    for text in [&acl.resource_name, acl.principal.kind(), acl.principal.name(), &acl.host] {
        w.string(text);
    }
}

pub(super) fn decode(r: &mut Reader<'_>) -> Result<Acl, DecodeError> {
    Ok(Acl {
        resource_type: r.choice(AclResourceType::of)?,
        pattern_type: r.choice(PatternType::of)?,
        operation: r.choice(AclOperation::of)?,
        permission: r.choice(AclPermission::of)?,
        resource_name: r.string()?,
        principal: Principal::new(r.string()?, r.string()?),
        host: r.string()?,
    })
}

pub(super) fn encode_mark(record: &AclMarkRecord, w: &mut Writer<'_>) {
    w.uuid(record.mirror_id);
    encode(&record.acl, w);
    w.bool(record.is_set);
}

pub(super) fn decode_mark(r: &mut Reader<'_>) -> Result<AclMarkRecord, DecodeError> {
    Ok(AclMarkRecord { mirror_id: r.uuid()?, acl: decode(r)?, is_set: r.bool()? })
}
