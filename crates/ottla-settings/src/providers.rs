//! [`Providers`]: Kafka's config providers for variables, properties files and directories, which fill in `${provider:[path:]key}`
//! (KIP-297, KIP-421, KIP-887, KIP-993).
//!
//! They serve the values that a process is started with, and never those of a request: a client could read the node's files with them.
//!
//! Source: Kafka `ConfigTransformer`, and the package `config.provider`.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};

use ottla_base::CollectMap as _;

use crate::files::Files;
use crate::pattern::Pattern;
use crate::properties::parse_properties;
use crate::quotes::unquoted;
use crate::table::hints::nearest;

/// The setting that names the providers, and the beginning of the names of their own settings.
pub(crate) const PROVIDERS: &str = "config.providers";

const PACKAGE: &str = "org.apache.kafka.common.config.provider.";

/// The process's environment.
pub(crate) type Variables = BTreeMap<OsString, OsString>;

/// The providers that a configuration declares.
pub(crate) struct Providers<'a> {
    /// Each provider by its name, or the reason why it fills in nothing.
    pub(crate) declared: BTreeMap<String, Result<Provider, String>>,
    variables: &'a Variables,
    files: &'a dyn Files,
}

/// A provider with its allowlist. Without one, it may read everything.
pub(crate) enum Provider {
    Variable(Option<Pattern>),
    File(Option<Vec<PathBuf>>),
    Directory(Option<Vec<PathBuf>>),
}

/// A value after its placeholders were filled in.
pub(crate) struct Filled {
    pub(crate) text: String,
    /// The reason why a placeholder is left in the text, as Kafka leaves it. It repeats no value.
    pub(crate) unresolved: Option<String>,
}

impl<'a> Providers<'a> {
    /// Reads the providers from all `settings`, of which the last with a name counts.
    pub(crate) fn new<'s>(
        settings: impl Iterator<Item = (&'s str, &'s str)>,
        variables: &'a Variables,
        files: &'a dyn Files,
    ) -> Providers<'a> {
        let own = settings.filter(|(name, _)| name.starts_with(PROVIDERS));
        let settings = own.map(|(name, text)| (name, unquoted(text).unwrap_or(text).trim())).collect_map();
        let names = settings.get(PROVIDERS).into_iter().flat_map(|names| names.split(',')).map(str::trim);
        let declared = names
            .filter(|name| !name.is_empty())
            .map(|name| (name.to_owned(), Provider::new(name, &settings, files)))
            .collect_map();
        Providers { declared, variables, files }
    }

    /// Fills in the placeholders of `text`. A value that a provider gives is not searched for placeholders again.
    pub(crate) fn fill_in(&self, mut text: &str) -> Filled {
        let mut filled = Filled { text: String::new(), unresolved: None };
        while let Some((before, rest)) = text.split_once("${")
            && let Some((inside, after)) = rest.split_once('}')
        {
            filled.text.push_str(before);
            match self.look_up(inside) {
                Some(Ok(value)) => filled.text.push_str(&value),
                failed => {
                    filled.text.extend(["${", inside, "}"]);
                    filled.unresolved = filled.unresolved.or(failed.and_then(Result::err));
                }
            }
            text = after;
        }
        filled.text.push_str(text);
        filled
    }

    /// The value for the text between the braces; `None` if that is no placeholder.
    fn look_up(&self, inside: &str) -> Option<Result<String, String>> {
        let (name, rest) = inside.split_once(':')?;
        let (path, key) = rest.split_once(':').unwrap_or(("", rest));
        let is_name = !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c));
        match self.declared.get(name) {
            Some(Ok(provider)) => Some(self.value(provider, path, key)),
            Some(Err(why)) => Some(Err(why.clone())),
            // The name is not repeated: the text may be part of a password after all.
            None => is_name.then(|| Err(format!("{PROVIDERS} does not name its provider"))),
        }
    }

    fn value(&self, provider: &Provider, path: &str, key: &str) -> Result<String, String> {
        match provider {
            Provider::Variable(_) if !path.is_empty() => {
                Err("the environment variable provider takes no path".to_owned())
            }
            Provider::Variable(Some(allowed)) if !allowed.matches(key) => {
                Err(format!("the provider's allowlist.pattern does not match {key}"))
            }
            Provider::Variable(_) => {
                let value = self.variables.get(OsStr::new(key)).ok_or_else(|| format!("{key} is not set"))?;
                value.to_str().map(str::to_owned).ok_or_else(|| format!("{key} is not UTF-8"))
            }
            _ if path.is_empty() => Err("it needs a path and a key, as in ${provider:path:key}".to_owned()),
            Provider::File(allowed) => {
                let text = self.files.text(&self.allowed_path(allowed.as_deref(), path)?)?;
                let properties = parse_properties(&text).map_err(|error| format!("{path}: {error}"))?;
                let found = properties.into_iter().rfind(|property| property.key == key);
                found.map(|property| property.value).ok_or_else(|| format!("{path} has no {key}"))
            }
            Provider::Directory(_) if key.contains('/') => Err(format!("{key} is not the name of a file")),
            Provider::Directory(allowed) => self.files.value(&self.allowed_path(allowed.as_deref(), path)?.join(key)),
        }
    }

    fn allowed_path(&self, allowed: Option<&[PathBuf]>, path: &str) -> Result<PathBuf, String> {
        let Some(allowed) = allowed else { return Ok(path.into()) };
        let real = self.files.real_path(Path::new(path)).map_err(|error| format!("{path}: {error}"))?;
        let is_allowed = allowed.iter().any(|allowed| real.starts_with(allowed));
        if is_allowed { Ok(real) } else { Err(format!("{path} is outside of the provider's allowed.paths")) }
    }
}

impl Provider {
    fn new(name: &str, settings: &BTreeMap<&str, &str>, files: &dyn Files) -> Result<Provider, String> {
        let prefix = format!("{PROVIDERS}.{name}.");
        let own = |rest: &str| settings.get(format!("{prefix}{rest}").as_str()).copied();
        // A provider must not go on without an allowlist whose name is misspelt.
        let allowlist = |parameter: &'static str| {
            let mut written = settings.keys().filter_map(|name| name.strip_prefix(&prefix));
            match (own(parameter), written.find(|written| nearest(written, [parameter].into_iter(), 3).is_some())) {
                (None, Some(misspelt)) => Err(format!("{prefix}{misspelt} is unknown (did you mean {parameter}?)")),
                (text, _) => Ok(text),
            }
        };
        let paths = || {
            let list = allowlist("param.allowed.paths")?.filter(|list| !list.is_empty());
            let paths = list.map(|list| list.split(',').map(|path| real_path(path.trim(), files)).collect());
            paths.transpose().map_err(|why: String| format!("{prefix}param.allowed.paths: {why}"))
        };
        let class = own("class").ok_or_else(|| format!("{prefix}class is not set"))?;
        match class.strip_prefix(PACKAGE) {
            Some("EnvVarConfigProvider") => {
                let malformed = || format!("{prefix}param.allowlist.pattern is malformed, or looks ahead or behind");
                let compile = |text| Pattern::new(text).ok_or_else(malformed);
                allowlist("param.allowlist.pattern")?.map(compile).transpose().map(Provider::Variable)
            }
            Some("FileConfigProvider") => paths().map(Provider::File),
            Some("DirectoryConfigProvider") => paths().map(Provider::Directory),
            _ => Err(format!(
                "there is no JVM to load {class}; built in are {PACKAGE}EnvVarConfigProvider, FileConfigProvider and \
                 DirectoryConfigProvider"
            )),
        }
    }
}

fn real_path(path: &str, files: &dyn Files) -> Result<PathBuf, String> {
    if !Path::new(path).is_absolute() {
        return Err(format!("{path} is not absolute"));
    }
    files.real_path(Path::new(path)).map_err(|error| format!("{path}: {error}"))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use crate::testing::{errors, examine_with, value, warnings};
    use crate::{Examination, Operation, Owner, alter, describe_broker};

    const DECLARED: &str = "config.providers=env, file,dir
config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider
config.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider
config.providers.dir.class=\"org.apache.kafka.common.config.provider.DirectoryConfigProvider\"
";
    const VARIABLES: &[(&str, &str)] = &[("ZONE", "east"), ("KEY", "hunter2"), ("AGAIN", "${env:ZONE}")];
    const FILES: &[(&str, &str)] = &[
        ("/run/a/p", "\u{feff}n=1\r\nn = 7\r\nb\\:c=d\r\nkey=hunter2"),
        ("/run/a/rack", "west\n"),
        ("/run/ab/rack", "north"),
        ("/old/${env:ZONE}/meta.properties", ""),
    ];

    fn examine(lines: &str) -> Examination {
        examine_with(&format!("{DECLARED}{lines}"), VARIABLES, FILES)
    }

    #[test]
    fn placeholders_are_filled_in_anywhere_in_a_value() {
        for (written, expected) in [
            ("${env:ZONE}", "east"),
            ("a-${env:ZONE}-${file:/run/a/p:n}${x}", "a-east-7${x}"),
            ("${file:/run/a/p:b:c}", "d"),
            ("${dir:/run/a:rack}", "west\n"),
            ("${env:AGAIN}", "${env:ZONE}"),
            ("${env:ZONE", "${env:ZONE"),
        ] {
            let examination = examine(&format!("broker.rack={written}"));
            assert_eq!((value(&examination, "broker.rack"), warnings(&examination)), (expected, String::new()));
        }
    }

    #[test]
    fn a_variable_is_filled_in_before_it_is_checked() {
        let variables = [
            ("KAFKA_CONFIG_PROVIDERS", "e"),
            ("KAFKA_CONFIG_PROVIDERS_E_CLASS", "org.apache.kafka.common.config.provider.EnvVarConfigProvider"),
            ("KAFKA_MESSAGE_MAX_BYTES", "${e:SIZE}"),
            ("KAFKA_ADVERTISED_LISTENERS", "PLAINTEXT://${e:HOST}:1"),
            ("SIZE", "5000"),
            ("HOST", "a"),
        ];
        let examination = examine_with("", &variables, &[]);
        let values = ["message.max.bytes", "advertised.listeners", "listeners"].map(|name| value(&examination, name));
        assert_eq!(values, ["5000", "PLAINTEXT://a:1", "PLAINTEXT://0.0.0.0:1"]);
    }

    #[test]
    fn an_unresolved_placeholder_stays_with_a_warning_but_is_never_a_secret() {
        let paths =
            "config.providers.dir.param.allowed.paths=/run/a\nconfig.providers.file.param.allowed.paths=/run/ab";
        for (more, placeholder, why) in [
            ("", "${env:NONE}", "NONE is not set"),
            ("", "${env:a:ZONE}", "takes no path"),
            ("", "${vault:a:b}", "config.providers does not name its provider"),
            ("", "${file:n}", "needs a path"),
            ("", "${file:/run/a/p:m}", "/run/a/p has no m"),
            ("", "${file:/run/none:m}", "/run/none: "),
            ("", "${dir:/run/a:../ab/rack}", "not the name of a file"),
            ("config.providers.env.class=com.example.Vault", "${env:ZONE}", "no JVM to load com.example.Vault"),
            ("config.providers.env.param.allowlist.pattern=ZON", "${env:ZONE}", "does not match ZONE"),
            ("config.providers.env.param.allowlist.pattern=(", "${env:ZONE}", "is malformed"),
            ("config.providers.env.param.allowlist.patern=A", "${env:ZONE}", "did you mean param.allowlist.pattern?"),
            ("config.providers.dir.param.allowed.paths=run", "${dir:/run/a:rack}", "run is not absolute"),
            (paths, "${dir:/run/ab:rack}", "outside of"),
            (paths, "${file:/run/ab/../a/p:n}", "outside of"),
        ] {
            let plain = examine(&format!("{more}\nbroker.rack={placeholder}"));
            assert_eq!((value(&plain, "broker.rack"), errors(&plain)), (placeholder, String::new()));
            assert!(warnings(&plain).contains(why), "{why}: {}", warnings(&plain));
            let secret = errors(&examine(&format!("{more}\ndelegation.token.secret.key=hunter2{placeholder}")));
            assert!(secret.contains(why) && !secret.contains("hunter2"), "{why}: {secret}");
        }
        let allowed = examine(&format!("{paths}\nbroker.rack=${{dir:/run/a:rack}}"));
        assert_eq!(value(&allowed, "broker.rack"), "west\n");
        assert!(errors(&examine("delegation.token.secret.key=${KEY}")).contains("is an unresolved placeholder"));
    }

    #[test]
    fn an_unresolved_secret_stops_only_a_node_that_uses_it() {
        let line = "listener.name.sasl_plaintext.plain.sasl.jaas.config=M required user_a=\"a${env:NONE}\";\n";
        assert_eq!(errors(&examine(line)), "");
        assert!(errors(&examine(&format!("{line}listeners=SASL_PLAINTEXT://:1"))).contains("NONE is not set"));
        assert_eq!(errors(&examine("delegation.token.secret.key=${env:NONE}\ndelegation.token.secret.key=a")), "");
    }

    #[test]
    fn a_secret_that_is_filled_in_is_shown_nowhere() {
        let examination = examine("delegation.token.secret.key=${env:KEY}\nplug.in=${file:/run/a/p:key}");
        let shown = format!("{:?}{}", examination.changes(), warnings(&examination));
        let loaded = examination.into_configuration().unwrap();
        assert_eq!(loaded.broker.credentials.token_secret_key.expose(), "hunter2");
        assert!(!format!("{shown}{:?}", describe_broker(&loaded.layers)).contains("hunter2"));
    }

    #[test]
    fn a_value_of_a_request_is_never_filled_in() {
        let layers = examine("").into_configuration().unwrap().layers;
        let altered = |name: &str, text: &str| {
            let operations = [(name.to_owned(), Operation::Set(text.to_owned()))].into();
            alter(&layers, Owner::Broker, &BTreeMap::new(), &operations)
        };
        let refused = altered("max.connections", "${env:KEY}").unwrap_err().to_string();
        assert!(refused.contains("Invalid value ${env:KEY}"), "{refused}");
        assert!(altered("config.providers", "env").unwrap().warnings[0].contains("has no effect"));
        let layers = layers.with_broker_configs(&[("ssl.protocol".into(), "${env:KEY}".into())].into());
        assert_eq!(layers.of_listener("A").get("ssl.protocol"), Some("${env:KEY}"));
    }

    /// A version without providers has kept its records there.
    #[test]
    fn a_log_directory_that_has_the_placeholders_own_name_stays_in_use() {
        assert_eq!(value(&examine("log.dirs=/new/${env:ZONE}"), "log.dirs"), "/new/east");
        assert!(!examine("log.dirs=/new/${env:UNSET}").errors.is_empty(), "it would begin an empty log");
        let kept = examine("log.dirs=/run, /old/${env:ZONE}");
        assert_eq!(value(&kept, "log.dirs"), "/run, /old/${env:ZONE}");
        assert!(warnings(&kept).contains("may hold records"), "{}", warnings(&kept));
    }

    proptest! {
        #[test]
        fn a_value_without_a_declared_provider_stays_as_it_is(text in "[a${}:é]{0,16}") {
            let examination = examine(&format!("broker.rack={text}"));
            prop_assert_eq!(value(&examination, "broker.rack"), text);
        }
    }
}
