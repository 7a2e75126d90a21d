//! The records of SCRAM users and delegation tokens, with the encoding of their fields. **This shapes bytes on disk and between nodes.**

use ottla_base::{CollectMap as _, Principal, Timestamp};
use serde::{Deserialize, Serialize};

use super::Record;
use super::codec::{DecodeError, Reader, Writer};
use crate::{DelegationToken, ScramCredential, ScramCredentials, ScramMechanism};

/// See [`Record::UserScramCredential`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserScramCredentialRecord {
    /// The user.
    pub name: String,
    /// The mechanism that the credential is for.
    pub mechanism: ScramMechanism,
    /// The credential; `None` removes it.
    pub credential: Option<ScramCredential>,
}

/// See [`Record::InitialUser`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitialUserRecord {
    /// The user.
    pub name: String,
}

/// See [`Record::RemoveDelegationToken`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemoveDelegationTokenRecord {
    /// The token.
    pub token_id: String,
}

impl UserScramCredentialRecord {
    /// The records that give the user `name` its `credentials`.
    pub(crate) fn all_of(name: &str, credentials: &ScramCredentials) -> impl Iterator<Item = Record> {
        credentials.iter().map(move |(&mechanism, credential)| {
            let (name, credential) = (name.to_owned(), Some(credential.clone()));
            Record::UserScramCredential(UserScramCredentialRecord { name, mechanism, credential })
        })
    }
}

pub(super) fn encode_user(record: &UserScramCredentialRecord, w: &mut Writer<'_>) {
    w.string(&record.name);
    w.signed(record.mechanism.code().into());
    w.option(record.credential.as_ref(), encode_credential);
}

pub(super) fn decode_user(r: &mut Reader<'_>) -> Result<UserScramCredentialRecord, DecodeError> {
    let (name, mechanism) = (r.string()?, decode_mechanism(r)?);
    Ok(UserScramCredentialRecord { name, mechanism, credential: r.option(decode_credential)? })
}

pub(super) fn encode_token(token: &DelegationToken, w: &mut Writer<'_>) {
    w.string(&token.token_id);
    encode_principal(w, &token.owner);
    encode_principal(w, &token.requester);
    w.list(&token.renewers, encode_principal);
    w.signed(token.issued_at.0);
    w.signed(token.expires_at.0);
    w.signed(token.expires_at_max.0);
    w.bytes(&token.fingerprint);
    w.list(&Vec::from_iter(&token.credentials), |w, (mechanism, credential)| {
        w.signed(mechanism.code().into());
        encode_credential(w, credential);
    });
}

pub(super) fn decode_token(r: &mut Reader<'_>) -> Result<DelegationToken, DecodeError> {
    Ok(DelegationToken {
        token_id: r.string()?,
        owner: decode_principal(r)?,
        requester: decode_principal(r)?,
        renewers: r.list(decode_principal)?,
        issued_at: Timestamp(r.signed()?),
        expires_at: Timestamp(r.signed()?),
        expires_at_max: Timestamp(r.signed()?),
        fingerprint: r.bytes()?,
        credentials: r.list(|r| Ok((decode_mechanism(r)?, decode_credential(r)?)))?.collect_map(),
    })
}

fn decode_mechanism(r: &mut Reader<'_>) -> Result<ScramMechanism, DecodeError> {
    let code: i8 = r.signed()?;
    ScramMechanism::from_code(code).ok_or(DecodeError::UnknownTag { tag: code.cast_unsigned() })
}

fn encode_credential(w: &mut Writer<'_>, credential: &ScramCredential) {
    w.bytes(&credential.salt);
    w.bytes(&credential.stored_key);
    w.bytes(&credential.server_key);
    w.signed(credential.iterations.into());
}

fn decode_credential(r: &mut Reader<'_>) -> Result<ScramCredential, DecodeError> {
    Ok(ScramCredential { salt: r.bytes()?, stored_key: r.bytes()?, server_key: r.bytes()?, iterations: r.signed()? })
}

fn encode_principal(w: &mut Writer<'_>, principal: &Principal) {
    w.string(principal.kind());
    w.string(principal.name());
}

fn decode_principal(r: &mut Reader<'_>) -> Result<Principal, DecodeError> {
    Ok(Principal::new(r.string()?, r.string()?))
}
