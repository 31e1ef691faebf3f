//! The credentials file of the AWS CLI, or the same names as lines of an environment file.

use object_store::aws::AwsCredential;

/// The largest file that is read (1 MiB).
pub(super) const MOST_BYTES: u64 = 1 << 20;

/// The settings of one profile: line number, name in lower case, value.
type Settings<'a> = Vec<(usize, String, &'a str)>;

/// Returns the key of the profile `wanted`. Without one it is that of `default`, or else of the first profile.
///
/// An error never quotes a value.
pub(super) fn read(text: &str, wanted: Option<&str>) -> Result<AwsCredential, String> {
    if text.contains('\0') {
        return Err("it is not UTF-8; save it as UTF-8".into());
    }
    let profiles = profiles(text);
    let has_key = |(_, settings): &&(&str, Settings<'_>)| {
        settings.iter().any(|(_, name, _)| name == "aws_access_key_id" || name == "role_arn")
    };
    let mut usable = profiles.iter().filter(has_key);
    let named = usable.clone().find(|(name, _)| *name == wanted.unwrap_or("default"));
    // An environment file has no profiles to choose from.
    let first = usable.next().filter(|_| wanted.is_none() || profiles.len() == 1);
    let settings = match (named.or(first), wanted) {
        (Some((_, settings)), _) => settings.as_slice(),
        (None, None) => &[],
        (None, Some(name)) => {
            return Err(format!("it has no profile [{}] with a key; correct AWS_PROFILE", name.escape_debug()));
        }
    };
    if settings.iter().any(|(_, name, _)| name == "role_arn") {
        return Err(
            "its profile assumes a role; use the output of 'aws configure export-credentials --format env'".into()
        );
    }
    let required = |name| value(settings, name)?.ok_or_else(|| format!("it has no line '{name} = …'"));
    Ok(AwsCredential {
        key_id: required("aws_access_key_id")?,
        secret_key: required("aws_secret_access_key")?,
        token: value(settings, "aws_security_token")?.or(value(settings, "aws_session_token")?),
    })
}

/// Returns the settings by profile, in order. Those before the first heading have the empty name.
fn profiles(text: &str) -> Vec<(&str, Settings<'_>)> {
    let (mut profiles, mut current) = (vec![("", Settings::new())], 0);
    for (number, line) in (1..).zip(text.lines().flat_map(|line| line.split('\r'))) {
        let line = line.trim();
        if let Some((name, _)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
            let name = name.strip_prefix("profile ").unwrap_or(name).trim();
            current = profiles.iter().position(|(known, _)| *known == name).unwrap_or_else(|| {
                profiles.push((name, Settings::new()));
                profiles.len() - 1
            });
        } else if let Some((name, value)) = line.split_once(['=', ':']).filter(|_| !line.starts_with(['#', ';'])) {
            let name = name.strip_prefix("export ").unwrap_or(name).trim().to_ascii_lowercase();
            profiles[current].1.push((number, name, value.trim()));
        }
    }
    profiles
}

fn value(settings: &[(usize, String, &str)], name: &str) -> Result<Option<String>, String> {
    let mut lines = settings.iter().filter(|(_, written, _)| written == name);
    let Some((number, _, value)) = lines.next() else { return Ok(None) };
    if let Some((other, ..)) = lines.find(|(_, _, other)| other != value) {
        return Err(format!("lines {number} and {other} both set '{name}'; remove one of them"));
    }
    let value = ['"', '\''].iter().find_map(|quote| value.strip_prefix(*quote)?.strip_suffix(*quote)).unwrap_or(value);
    if !value.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err(format!(
            "line {number} has a blank or a special character in its value; put comments on their own lines"
        ));
    }
    Ok(Some(value.to_owned()).filter(|value| !value.is_empty()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn profile(name: &str) -> String {
        format!("[{name}]\naws_access_key_id = {name}\naws_secret_access_key: hush=\n")
    }

    #[test]
    fn the_profile_is_chosen_by_name_and_then_by_position() {
        let both = profile("ci") + &profile("default");
        for (text, wanted, id) in [
            (both.clone(), None, "default"),
            // ba6152c read the first profile, and these files worked with it.
            (profile("z") + &profile("a"), None, "z"),
            (profile("z") + "[default]\nregion = eu-west-1\n", None, "z"),
            (format!("region = x\n{}{}", profile("z"), profile("a")), None, "z"),
            (both.replace('\n', "\r\n"), Some("ci"), "ci"),
            (format!("; a = b\n{}", profile("ci")), None, "ci"),
            ("export AWS_ACCESS_KEY_ID='env'\nAWS_SECRET_ACCESS_KEY=\"hush=\"".into(), Some("ci"), "env"),
        ] {
            let key = read(&text, wanted).unwrap();
            assert_eq!((key.key_id.as_str(), key.secret_key.as_str()), (id, "hush="), "{text}");
            assert!(!format!("{key:?}").contains("hush"));
        }
    }

    #[test]
    fn an_ambiguous_file_is_refused_without_showing_a_secret() {
        for (text, wanted, cause) in [
            (profile("default"), Some("ci"), "no profile [ci]"),
            (profile("a") + "aws_secret_access_key = other", None, "lines 3 and 4"),
            (profile("a") + "role_arn = arn:aws:iam::1:role/x", None, "assumes a role"),
            (profile("a").replace("hush=", "hush # old"), None, "line 3"),
            (profile("a").replace("hush=", ""), None, "no line 'aws_secret_access_key"),
        ] {
            let why = read(&text, wanted).unwrap_err();
            assert!(why.contains(cause) && !why.contains("hush"), "{why}");
        }
    }
}
