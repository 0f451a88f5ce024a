//! Signs requests with the symmetric scheme of the Standard Webhooks specification.

use base64::{
    Engine,
    engine::general_purpose::{STANDARD, STANDARD_NO_PAD},
};
use ring::hmac;

const SECRET_PREFIX: &str = "whsec_";
/// The sizes that the specification allows for a decoded secret.
const SECRET_BYTES_MIN: usize = 24;
const SECRET_BYTES_MAX: usize = 64;
/// The quotes that are often copied along with a secret.
const QUOTES: [char; 6] = ['"', '\'', '\u{201c}', '\u{201d}', '\u{2018}', '\u{2019}'];

/// A key that the gateway shares with a receiver.
pub(crate) struct SigningSecret(hmac::Key);

impl SigningSecret {
    /// Parses `whsec_` followed by base64. The error never quotes the text.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let Some(encoded) = text.trim_matches(QUOTES).strip_prefix(SECRET_PREFIX) else {
            return Err(format!("the secret does not start with {SECRET_PREFIX}"));
        };
        let Ok(key) = STANDARD_NO_PAD.decode(encoded.trim_end_matches('=')) else {
            return Err(format!("the text after {SECRET_PREFIX} is not one line of base64"));
        };
        if !(SECRET_BYTES_MIN..=SECRET_BYTES_MAX).contains(&key.len()) {
            let size = key.len();
            return Err(format!(
                "the secret has {size} bytes; expected {SECRET_BYTES_MIN} to {SECRET_BYTES_MAX}"
            ));
        }
        Ok(Self(hmac::Key::new(hmac::HMAC_SHA256, &key)))
    }
}

/// Returns the value of `webhook-signature`, with one signature for each secret.
pub(crate) fn sign(secrets: &[SigningSecret], id: &str, timestamp_seconds: u64, body: &[u8]) -> String {
    let prefix = format!("{id}.{timestamp_seconds}.");
    let signatures = secrets.iter().map(|secret| {
        let mut context = hmac::Context::with_key(&secret.0);
        context.update(prefix.as_bytes());
        context.update(body);
        format!("v1,{}", STANDARD.encode(context.sign()))
    });
    signatures.collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The test vector of the Standard Webhooks libraries.
    const SECRET: &str = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";
    const SIGNATURE: &str = "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=";

    fn sign_vector(secrets: &[&str]) -> String {
        let secrets: Vec<_> = secrets.iter().map(|text| SigningSecret::parse(text).unwrap()).collect();
        sign(&secrets, "msg_p5jXN8AQM9LWM0D4loKWxJek", 1_614_265_330, br#"{"test": 2432232314}"#)
    }

    #[test]
    fn signature_matches_published_vector() {
        assert_eq!(sign_vector(&[SECRET]), SIGNATURE);
        assert_eq!(sign_vector(&[&format!("\u{201c}{SECRET}\u{201d}")]), SIGNATURE);
    }

    #[test]
    fn each_secret_adds_a_signature_and_padding_is_optional() {
        let other = format!("whsec_{}", STANDARD.encode([7_u8; 32]));
        let unpadded = other.strip_suffix('=').unwrap();
        assert_eq!(sign_vector(&[&other, SECRET]), format!("{} {SIGNATURE}", sign_vector(&[unpadded])));
    }

    #[test]
    fn malformed_secret_is_refused() {
        for (text, expected) in [
            (SECRET.replace("whsec_", ""), "does not start with whsec_"),
            (format!("{SECRET}\n{SECRET}"), "one line of base64"),
            ("whsec_".to_owned(), "has 0 bytes"),
            (format!("whsec_{}", STANDARD.encode([7_u8; 23])), "has 23 bytes"),
            (format!("whsec_{}", STANDARD.encode([7_u8; 65])), "has 65 bytes"),
        ] {
            let Err(error) = SigningSecret::parse(&text) else { panic!("{text} is accepted") };
            assert!(error.contains(expected), "{error}");
        }
    }
}
