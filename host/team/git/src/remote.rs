//! Reaches a clone's remote from a temporary repository.
//!
//! A fetch in the clone would change its objects and its `shallow` file, and the clone may be
//! read-only. The remote's URL alone is not enough either, because CI tools keep their token in the
//! clone's settings. So a [`Temporary`] repository gets those settings, through the environment.
//!
//! Git runs there [without a terminal](watchdog) and with a time limit. No credential goes into an argument or a
//! file, and Git's messages are never shown, because they can quote a URL or a server's response.

pub(super) mod fuzzing;

mod login;
mod settings;
mod watchdog;

use std::convert::Infallible;
use std::ffi::OsStr;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use std::{env, fs, io};

use keyhost_config::program;
use keyhost_secrets::message::{Explain, Message, message};
use tempfile::TempDir;

use super::output;
use login::Login;
pub(super) use settings::Settings;
use watchdog::Watchdog;

/// How long one temporary repository may be used.
pub(super) const TIME_LIMIT: Duration = Duration::from_secs(30);

/// The remote's name in a temporary repository.
const NAME: &str = "keyhost";

/// The remote's URL there, which an `insteadOf` rule replaces. Git applies only one such rule, so
/// the user's rules cannot put a token back into the URL.
const PLACEHOLDER: &str = "keyhost-remote:";

/// The most that is kept of Git's messages, in bytes.
const MAXIMUM_ERRORS: usize = 64 << 10;

/// Settings that keep Git from running hooks, writing outside its repository or working in the
/// background.
const FIXED_SETTINGS: [(&str, &str); 6] = [
    ("core.hooksPath", "/dev/null"),
    ("credential.interactive", "false"),
    ("fetch.negotiationAlgorithm", "noop"),
    ("gc.auto", "0"),
    ("http.saveCookies", "false"),
    ("maintenance.auto", "false"),
];

/// Variables that turn off the prompts of Git, its credential manager and SSH.
const NO_PROMPTS: [(&str, &str); 4] = [
    ("GCM_INTERACTIVE", "never"),
    ("GIT_ASKPASS", ""),
    ("GIT_TERMINAL_PROMPT", "0"),
    ("SSH_ASKPASS_REQUIRE", "never"),
];

/// Variables that would lead Git to the clone's files, as they do in a hook, or let a helper open a
/// window.
const REMOVED_VARIABLES: [&str; 12] = [
    "DISPLAY",
    "GIT_ALTERNATE_OBJECT_DIRECTORIES",
    "GIT_COMMON_DIR",
    "GIT_CONFIG",
    "GIT_GRAFT_FILE",
    "GIT_INDEX_FILE",
    "GIT_NAMESPACE",
    "GIT_OBJECT_DIRECTORY",
    "GIT_QUARANTINE_PATH",
    "GIT_SHALLOW_FILE",
    "GIT_WORK_TREE",
    "WAYLAND_DISPLAY",
];

/// What Git, curl and SSH print if the server wants other credentials.
const REFUSALS: [&str; 7] = [
    "Authentication failed",
    "Permission denied",
    "could not read Password",
    "could not read Username",
    "returned error: 401",
    "returned error: 403",
    "unable to get password from user",
];

/// Why Git failed in a temporary repository.
#[derive(Debug)]
pub(super) enum Failure {
    /// The remote has several branches, and does not say which is the default.
    NoHead,
    Refused,
    UnknownHost,
    TimeLimit,
    InvalidUrl,
    Io(io::Error),
    Other,
}

impl Failure {
    /// Git has one exit status for all failures. A text that is not recognized is only less helpful.
    fn of(errors: &[u8]) -> Self {
        let errors = String::from_utf8_lossy(errors);
        if REFUSALS.iter().any(|text| errors.contains(text)) {
            Self::Refused
        } else if errors.contains("Host key verification failed") {
            Self::UnknownHost
        } else {
            Self::Other
        }
    }
}

impl Explain for Failure {
    fn explain(&self) -> Message {
        match self {
            Self::NoHead => message!("the remote has no default branch"),
            Self::Refused => message!("the server wants credentials that Git does not have here"),
            Self::UnknownHost => message!("the server's host key is not among SSH's known hosts"),
            Self::TimeLimit => message!("the server took too long"),
            Self::InvalidUrl => message!("the remote's URL has credentials in an unknown form"),
            Self::Io(error) => message!("cannot run git: {error}"),
            Self::Other => message!("Git could not reach the server, or the server sent an error"),
        }
    }
}

/// A remote, as the clone reaches it.
pub(super) struct Remote {
    /// The top of the clone's worktree, where relative paths start.
    pub(super) top: PathBuf,
    pub(super) name: String,
    /// The URL after the clone's `insteadOf` rules, without credentials.
    url: String,
    login: Option<Login>,
    /// All of Git's settings in the clone.
    settings: Settings,
}

impl Remote {
    pub(super) fn new(top: &Path, name: &str, settings: Settings) -> Result<Self, Failure> {
        let printed = output(top, &["ls-remote", "--get-url", "--", name]);
        let printed = printed.map_err(|_| Failure::Other)?;
        let url = str::from_utf8(&printed).map_err(|_| Failure::Other)?;
        let (url, login) = Login::split_from(url.trim_suffix('\n'))?;

        Ok(Self {
            top: top.to_owned(),
            name: name.to_owned(),
            url,
            login,
            settings,
        })
    }

    pub(super) fn temporary(&self) -> Result<Temporary<'_>, Failure> {
        // A server without partial clones sends all files of a repository that may be private.
        let directory = tempfile::Builder::new()
            .prefix("keyhost-git-")
            .permissions(fs::Permissions::from_mode(0o700))
            .tempdir()
            .map_err(Failure::Io)?;
        let mut temporary = Temporary {
            remote: self,
            watchdog: Watchdog::start(directory.path()).map_err(Failure::Io)?,
            directory,
            settings: Settings::of_environment(),
            deadline: Instant::now() + TIME_LIMIT,
        };
        let format = format!("--object-format={}", self.settings.object_format());
        temporary.output(&["init", "--quiet", "--bare", "--template=", &format])?;

        // Git reads the user's own settings there too, and a server may reject a repeated header.
        let present = Settings::parse(&temporary.output(&["config", "--list", "-z"])?);
        let mut settings = self
            .settings
            .without(&present)
            .of_transport(&self.name, NAME);

        // The environment's settings win over the clone's, so they come later.
        settings.append(Settings::of_environment());
        settings.push(format!("remote.{NAME}.url"), PLACEHOLDER);
        settings.push(format!("url.{}.insteadOf", self.url), PLACEHOLDER);
        for (key, value) in FIXED_SETTINGS {
            settings.push(key, value);
        }
        temporary.settings = settings;
        Ok(temporary)
    }
}

/// An empty repository that can fetch from a [`Remote`]. It is deleted when dropped.
pub(super) struct Temporary<'a> {
    remote: &'a Remote,
    directory: TempDir,
    /// This is dropped after the directory, so that it covers the deletion too.
    watchdog: Watchdog,
    settings: Settings,
    deadline: Instant,
}

impl Temporary<'_> {
    /// Ends Git after `limit` from now, instead of [`TIME_LIMIT`].
    pub(super) fn limited_to(mut self, limit: Duration) -> Self {
        self.deadline = Instant::now() + limit;
        self
    }

    /// The server's `HEAD` and its branches, as `git ls-remote` prints them.
    pub(super) fn branches(&self) -> Result<Vec<u8>, Failure> {
        self.output(&["ls-remote", NAME, "HEAD", "refs/heads/*"])
    }

    /// Fetches the objects or refspecs in `wanted`.
    pub(super) fn fetch(&self, options: &[&str], wanted: &[&str]) -> Result<(), Failure> {
        let fetch = "fetch --quiet --no-tags --no-write-fetch-head --recurse-submodules=no";
        let fetch = Vec::from_iter(fetch.split(' '));
        self.output(&[&fetch, options, &[NAME], wanted].concat())
            .map(drop)
    }

    pub(super) fn output(&self, arguments: &[&str]) -> Result<Vec<u8>, Failure> {
        self.output_with_input(arguments, &[])
    }

    pub(super) fn output_with_input(
        &self,
        arguments: &[&str],
        input: &[u8],
    ) -> Result<Vec<u8>, Failure> {
        let mut printed = Vec::new();
        let mut errors = Vec::new();
        let status = self.watchdog.watch(self.command(), |git| {
            program::run::<Infallible>(
                git.args(arguments).stdin(Stdio::piped()),
                self.deadline.saturating_duration_since(Instant::now()),
                input,
                |chunk| {
                    printed.extend_from_slice(chunk);
                    Ok(())
                },
                |chunk| {
                    if errors.len() < MAXIMUM_ERRORS {
                        errors.extend_from_slice(chunk);
                    }
                },
            )
        });

        match status {
            Ok(status) if status.success() => Ok(printed),
            Ok(_) => Err(Failure::of(&errors)),
            Err(program::Failure::TimeLimit) => Err(Failure::TimeLimit),
            Err(program::Failure::Start(error) | program::Failure::Pipe(error)) => {
                Err(Failure::Io(error))
            }
        }
    }

    /// Lets later commands also read the objects of another repository. They must not write.
    pub(super) fn borrow_objects(&self, objects: &OsStr) -> Result<(), Failure> {
        let list = self.directory.path().join("objects/info/alternates");
        fs::write(list, objects.as_encoded_bytes()).map_err(Failure::Io)
    }

    fn command(&self) -> Command {
        let mut git = Command::new("git");
        for name in REMOVED_VARIABLES {
            git.env_remove(name);
        }
        // `TMPDIR` may be relative to another directory than Git's.
        let directory = env::current_dir().unwrap_or_default();
        git.env("GIT_DIR", directory.join(self.directory.path()));
        git.current_dir(&self.remote.top);

        // `Failure::of` needs the English messages.
        git.envs([("GIT_NO_LAZY_FETCH", "1"), ("LC_ALL", "C")]);
        git.envs(NO_PROMPTS);
        self.settings.pass_to(&mut git);
        login::pass_to(&mut git, self.remote.login.as_ref());
        git
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::net::TcpListener;
    use std::time::Duration;

    use super::{Failure, Remote, Settings};

    #[test]
    fn a_silent_server_ends_in_the_time_limit_and_no_helper_remains() {
        let server = TcpListener::bind("127.0.0.1:0").expect("a port");
        let top = tempfile::tempdir().expect("a directory");
        let remote = Remote {
            top: top.path().to_owned(),
            name: "origin".to_owned(),
            url: format!("http://{}/x", server.local_addr().expect("an address")),
            login: None,
            settings: Settings::parse(b"remote.origin.proxy\n\0"),
        };
        let temporary = remote.temporary().expect("a repository");

        let result = temporary.limited_to(Duration::from_secs(1)).branches();
        assert!(matches!(result, Err(Failure::TimeLimit)), "{result:?}");

        // On a busy machine, Git may not have connected yet. Otherwise its helper must be gone.
        server.set_nonblocking(true).expect("set");
        if let Ok((mut connection, _)) = server.accept() {
            connection.set_nonblocking(false).expect("set");
            let limit = Some(Duration::from_secs(50));
            connection.set_read_timeout(limit).expect("set");
            connection.read_to_end(&mut Vec::new()).expect("closed");
        }
    }
}
