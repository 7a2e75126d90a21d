//! The messages of SCRAM (RFC 5802) for both sides, without I/O. As in Kafka there is no channel binding.
//!
//! ```text
//! client   n,,n=USER,r=NONCE[,tokenauth=true]     ClientFirst
//! server   r=NONCES,s=SALT,i=ITERATIONS           Challenge
//! client   c=biws,r=NONCES,p=PROOF
//! server   v=SIGNATURE
//! ```

use base64::prelude::{BASE64_STANDARD, Engine as _};
use ottla_base::Entropy;
use ottla_metadata::{ScramCredential, ScramMechanism};
use subtle::ConstantTimeEq;

use super::LoginFailure;
use crate::credentials::{SaltedPassword, hash, sign};

/// The longest first message, in bytes. The server keeps it for a client that it does not know yet.
const FIRST_BYTES_MAX: usize = 2048;

/// The client's first message.
pub(super) struct ClientFirst {
    /// The name of a user, or the id of a delegation token.
    pub(super) user: String,
    /// True if `user` is the id of a delegation token.
    pub(super) is_token: bool,
    nonce: String,
    /// The message up to its second comma, and the rest.
    header: String,
    bare: String,
}

/// The first message of each side.
pub(super) struct Challenge {
    pub(super) first: ClientFirst,
    pub(super) salt: Vec<u8>,
    pub(super) iterations: u32,
    /// The server's message.
    pub(super) message: String,
    /// The client's nonce, followed by the server's.
    nonces: String,
}

/// Draws a nonce.
pub(super) fn nonce(entropy: &dyn Entropy) -> String {
    format!("{:016x}{:016x}", entropy.next_u64(), entropy.next_u64())
}

impl ClientFirst {
    pub(super) fn new(user: &str, is_token: bool, nonce: String) -> ClientFirst {
        let name = user.replace('=', "=3D").replace(',', "=2C");
        let bare = format!("n={name},r={nonce}{}", if is_token { ",tokenauth=true" } else { "" });
        ClientFirst { user: user.to_owned(), is_token, nonce, header: "n,,".to_owned(), bare }
    }

    pub(super) fn parse(message: &str) -> Result<ClientFirst, LoginFailure> {
        let (acts_for, bare) = split_header(message)?;
        let mut fields = bare.split(',');
        let (user, nonce) = (unescape(field(&mut fields, "n=")?)?, field(&mut fields, "r=")?.to_owned());
        if message.len() > FIRST_BYTES_MAX || !nonce.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(LoginFailure::MALFORMED);
        }
        if acts_for.is_some_and(|other| other != user) {
            return Err(LoginFailure::ACTS_FOR_OTHER);
        }
        let is_token = fields.any(|extension| extension.eq_ignore_ascii_case("tokenauth=true"));
        let header = message[..message.len() - bare.len()].to_owned();
        Ok(ClientFirst { user, is_token, nonce, header, bare: bare.to_owned() })
    }

    pub(super) fn message(&self) -> String {
        format!("{}{}", self.header, self.bare)
    }
}

impl Challenge {
    /// The server's response to `first`.
    pub(super) fn new(first: ClientFirst, nonce: &str, salt: Vec<u8>, iterations: u32) -> Challenge {
        let nonces = format!("{}{nonce}", first.nonce);
        let message = format!("r={nonces},s={},i={iterations}", BASE64_STANDARD.encode(&salt));
        Challenge { first, salt, iterations, message, nonces }
    }

    /// Reads the server's response to `first`. With too few iterations a false server could guess the password, and with too many it
    /// could keep the client busy.
    pub(super) fn parse(first: ClientFirst, message: String) -> Result<Challenge, LoginFailure> {
        let mut fields = message.split(',');
        let (nonces, salt) = (field(&mut fields, "r=")?.to_owned(), decode(field(&mut fields, "s=")?)?);
        let iterations = field(&mut fields, "i=")?.parse().ok().filter(|it| ScramCredential::ITERATIONS.contains(it));
        let iterations = iterations.ok_or(LoginFailure::Invalid("the iterations are not between 4096 and 16384"))?;
        if nonces.strip_prefix(&first.nonce).is_none_or(str::is_empty) {
            return Err(WRONG_NONCE);
        }
        Ok(Challenge { first, salt, iterations, message, nonces })
    }

    /// The client's final message, and the response by which the server proves that it knows the user.
    pub(super) fn answer(&self, password: &SaltedPassword) -> (String, String) {
        let unproven = format!("c={},r={}", BASE64_STANDARD.encode(&self.first.header), self.nonces);
        let (signature, response) = self.signatures(password.mechanism, &password.credential(), &unproven);
        (format!("{unproven},p={}", BASE64_STANDARD.encode(xor(&password.client_key(), &signature))), response)
    }

    /// Checks the client's final message, and returns the server's.
    pub(super) fn verify(
        &self,
        mechanism: ScramMechanism,
        credential: &ScramCredential,
        message: &str,
    ) -> Result<String, LoginFailure> {
        let (unproven, proof) = message.rsplit_once(",p=").ok_or(LoginFailure::MALFORMED)?;
        let (mut fields, proof) = (unproven.split(','), decode(proof)?);
        if decode(field(&mut fields, "c=")?)? != self.first.header.as_bytes() {
            return Err(LoginFailure::Invalid("the channel binding is not that of the first message"));
        }
        // librdkafka before 2.6.1 repeats its own nonce in front. It signs the server's all the same, so nothing can be replayed.
        let before = field(&mut fields, "r=")?.strip_suffix(&self.nonces);
        if !before.is_some_and(|before| before.is_empty() || before == self.first.nonce) {
            return Err(WRONG_NONCE);
        }
        let (signature, response) = self.signatures(mechanism, credential, unproven);
        let is_right = hash(mechanism, &xor(&proof, &signature)).ct_eq(&credential.stored_key);
        match bool::from(is_right) && proof.len() == signature.len() {
            true => Ok(response),
            false => Err(LoginFailure::Credentials { user: self.first.user.clone() }),
        }
    }

    /// The client's signature of the conversation, and the server's as a message.
    fn signatures(&self, mechanism: ScramMechanism, credential: &ScramCredential, unproven: &str) -> (Vec<u8>, String) {
        let conversation = format!("{},{},{unproven}", self.first.bare, self.message);
        let signed_by = |key| sign(mechanism, key, conversation.as_bytes());
        (signed_by(&credential.stored_key), format!("v={}", BASE64_STANDARD.encode(signed_by(&credential.server_key))))
    }
}

const WRONG_NONCE: LoginFailure = LoginFailure::Invalid("the nonce is not that of this conversation");

/// Splits off the header with which SCRAM and OAUTHBEARER begin (RFC 5801). Returns the user for whom the client wants to act, and the
/// rest.
pub(super) fn split_header(message: &str) -> Result<(Option<String>, &str), LoginFailure> {
    match message.splitn(3, ',').collect::<Vec<_>>()[..] {
        ["n" | "y", "" | "a=", rest] => Ok((None, rest)),
        ["n" | "y", user, rest] => Ok((Some(unescape(user.strip_prefix("a=").ok_or(LoginFailure::MALFORMED)?)?), rest)),
        [binding, _, _] if binding.starts_with("p=") => Err(LoginFailure::Invalid("channel binding is not supported")),
        _ => Err(LoginFailure::MALFORMED),
    }
}

/// The value of the next field, which must begin with `prefix`.
fn field<'a>(fields: &mut impl Iterator<Item = &'a str>, prefix: &str) -> Result<&'a str, LoginFailure> {
    let value = fields.next().and_then(|field| field.strip_prefix(prefix));
    value.filter(|value| !value.is_empty()).ok_or(LoginFailure::MALFORMED)
}

fn unescape(name: &str) -> Result<String, LoginFailure> {
    let is_valid = name.split('=').skip(1).all(|rest| rest.starts_with("2C") || rest.starts_with("3D"));
    is_valid.then(|| name.replace("=2C", ",").replace("=3D", "=")).ok_or(LoginFailure::MALFORMED)
}

fn decode(base64: &str) -> Result<Vec<u8>, LoginFailure> {
    BASE64_STANDARD.decode(base64).map_err(|_| LoginFailure::MALFORMED)
}

fn xor(one: &[u8], other: &[u8]) -> Vec<u8> {
    one.iter().zip(other).map(|(one, other)| one ^ other).collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    // The conversation of RFC 7677, section 3.
    const CLIENT_FIRST: &str = "n,,n=user,r=rOprNGfwEbeRWgbNEkqO";
    const SERVER_NONCE: &str = "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
    const SERVER_FIRST: &str = "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096";
    const CLIENT_FINAL: &str =
        "c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";
    const SERVER_FINAL: &str = "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=";

    fn salted(password: &str) -> SaltedPassword {
        SaltedPassword::new(ScramMechanism::Sha256, password, decode("W22ZaJ0SNY7soEsUEjb6gQ==").unwrap(), 4096)
    }

    fn first() -> ClientFirst {
        ClientFirst::parse(CLIENT_FIRST).unwrap()
    }

    fn challenge(nonce: &str) -> Challenge {
        Challenge::new(first(), nonce, salted("").salt, 4096)
    }

    fn verify(nonce: &str, message: &str) -> Result<String, LoginFailure> {
        challenge(nonce).verify(ScramMechanism::Sha256, &salted("pencil").credential(), message)
    }

    #[test]
    fn both_sides_hold_the_published_conversation() {
        assert_eq!(ClientFirst::new("user", false, first().nonce).message(), CLIENT_FIRST);
        assert_eq!(challenge(SERVER_NONCE).message, SERVER_FIRST);
        let answer = Challenge::parse(first(), SERVER_FIRST.to_owned()).unwrap().answer(&salted("pencil"));
        assert_eq!(answer, (CLIENT_FINAL.to_owned(), SERVER_FINAL.to_owned()));
        assert_eq!(verify(SERVER_NONCE, CLIENT_FINAL).unwrap(), SERVER_FINAL);
    }

    #[test]
    fn a_replay_is_refused_also_with_the_new_nonce_put_in() {
        assert_eq!(verify("new", CLIENT_FINAL), Err(WRONG_NONCE));
        assert!(matches!(
            verify("new", &CLIENT_FINAL.replace(SERVER_NONCE, "new")),
            Err(LoginFailure::Credentials { .. })
        ));
    }

    // CVE-2024-56128
    #[test]
    fn a_wrong_nonce_is_refused_though_the_proof_is_right() {
        let with = |nonces| verify("s", &Challenge { nonces, ..challenge("s") }.answer(&salted("pencil")).0).map(drop);
        let own = first().nonce;
        for nonces in [own.clone(), "s".to_owned(), format!("{own}sx"), format!("x{own}s")] {
            assert_eq!(with(nonces), Err(WRONG_NONCE));
        }
        assert_eq!(with(format!("{own}{own}s")), Ok(()), "as older librdkafka has it");
    }

    #[test]
    fn another_binding_is_refused_though_the_proof_is_right() {
        let other = Challenge { first: ClientFirst { header: "y,,".to_owned(), ..first() }, ..challenge("s") };
        assert!(verify("s", &other.answer(&salted("pencil")).0).unwrap_err().to_string().contains("binding"));
    }

    #[test]
    fn a_malformed_first_message_is_refused() {
        let long = format!("n,,n=u,r={}", "x".repeat(FIRST_BYTES_MAX));
        for message in
            ["", "n,,n=,r=x", "n,,n=u", "n,,n=a=b,r=x", "n,,m=1,n=u,r=x", "p=x,,n=u,r=x", "n,a=v,n=u,r=x", &long]
        {
            assert!(ClientFirst::parse(message).is_err(), "{message}");
        }
    }

    #[test]
    fn a_client_refuses_a_foreign_nonce_and_iterations_out_of_range() {
        for (right, wrong) in [("r=r", "r=x"), (SERVER_NONCE, ""), ("4096", "4095"), ("4096", "16385")] {
            assert!(Challenge::parse(first(), SERVER_FIRST.replace(right, wrong)).is_err(), "{wrong}");
        }
    }

    proptest! {
        #[test]
        fn any_name_arrives_unchanged(user in "(=2C|=3D|[=,é ]){1,8}", is_token: bool) {
            let parsed = ClientFirst::parse(&ClientFirst::new(&user, is_token, "x".to_owned()).message()).unwrap();
            prop_assert_eq!((parsed.user, parsed.is_token), (user, is_token));
        }
    }
}
