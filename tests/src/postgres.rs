//! Debian's PostgreSQL: a database of the test's own, that can be stopped and started, and PgBouncer.

use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use rustix::process::Signal;
use tempfile::TempDir;

use crate::process::Process;
use crate::wait;

/// A database server on loopback, which ends when this is dropped.
#[derive(Debug)]
pub struct Database {
    dir: TempDir,
    at: SocketAddr,
    /// Its command-line arguments for TLS.
    tls: Vec<String>,
    process: Process,
}

impl Database {
    /// A running server with the database `postgres` and the user `banyan`.
    ///
    /// # Panics
    /// When it does not start (`cargo xtask test` installs it).
    pub fn start(at: SocketAddr) -> Self {
        Self::start_with(at, None)
    }

    /// Starts a server with TLS; one file holds the certificate and its key.
    ///
    /// # Panics
    /// As [`Database::start`].
    pub fn start_secured(at: SocketAddr, certificate: &Path) -> Self {
        Self::start_with(at, Some(certificate))
    }

    fn start_with(at: SocketAddr, certificate: Option<&Path>) -> Self {
        let dir = TempDir::with_prefix("banyan-postgres-").expect("a temporary directory");
        fs::write(dir.path().join("password"), PASSWORD).expect("the password is written");
        let tls = certificate
            .map(|file| secured(dir.path(), file))
            .unwrap_or_default();
        if rustix::process::geteuid().is_root() {
            // It refuses to run as root.
            let owned = Command::new("chown")
                .args(["-R", "postgres:postgres"])
                .arg(dir.path())
                .status();
            assert!(
                owned.is_ok_and(|status| status.success()),
                "Debian's package makes the user postgres"
            );
        }
        let made = program("initdb")
            .args([
                "--auth=scram-sha-256",
                "--username=banyan",
                "--encoding=UTF8",
                "--locale=C",
                "--no-sync",
            ])
            .arg("--pwfile")
            .arg(dir.path().join("password"))
            .arg("--pgdata")
            .arg(dir.path().join("data"))
            .current_dir(dir.path())
            .output()
            .expect("initdb starts; install it with `apt-get install postgresql`");
        assert!(
            made.status.success(),
            "initdb: {}",
            String::from_utf8_lossy(&made.stderr)
        );
        let process = run(dir.path(), at, &tls);
        let database = Self {
            dir,
            at,
            tls,
            process,
        };
        database.wait_ready();
        database
    }

    /// The connection string, including the password.
    pub fn connection(&self) -> String {
        format!(
            "host={} port={} user=banyan dbname=postgres password={PASSWORD}",
            self.at.ip(),
            self.at.port()
        )
    }

    /// Stops the server as in a crash: connections break and uncommitted data is lost.
    ///
    /// # Panics
    /// When it does not end.
    pub fn stop(&mut self) {
        self.process.signal(Signal::QUIT);
        assert!(self.process.wait().is_some(), "the database ends");
    }

    /// Restarts the server with its committed data.
    ///
    /// # Panics
    /// When it does not start.
    pub fn start_again(&mut self) {
        self.process = run(self.dir.path(), self.at, &self.tls);
        self.wait_ready();
    }

    /// Copies the database as it is now, like a standby that then falls behind.
    ///
    /// # Panics
    /// When the copy fails.
    pub fn make_standby(&self) {
        let copied = program("pg_basebackup")
            .args(["--no-sync", "--checkpoint=fast", "--pgdata=standby"])
            .args(["--dbname", &self.connection()])
            .current_dir(self.dir.path())
            .output()
            .expect("pg_basebackup starts");
        assert!(copied.status.success(), "{copied:?}");
    }

    /// Stops the server as in a crash, and starts its standby at the same address.
    ///
    /// # Panics
    /// When there is no standby.
    pub fn fail_over(&mut self) {
        self.stop();
        let data = self.dir.path().join("data");
        fs::remove_dir_all(&data).expect("the data are removed");
        fs::rename(self.dir.path().join("standby"), data).expect("a standby was made");
        self.start_again();
    }

    /// Sets parameters of the server and the lines of `pg_hba.conf`, and restarts it.
    ///
    /// # Panics
    /// When it does not start.
    pub fn reconfigure(&mut self, parameters: &[&str], hba: &str) {
        fs::write(self.dir.path().join("data/pg_hba.conf"), hba).expect("the rules are written");
        self.tls.extend(
            parameters
                .iter()
                .flat_map(|setting| ["-c".to_owned(), (*setting).to_owned()]),
        );
        self.process.signal(Signal::INT);
        assert!(self.process.wait().is_some(), "the database ends");
        self.start_again();
    }

    /// Whether libpq's connection with this string uses TLS; `None` if it fails.
    ///
    /// # Panics
    /// When psql does not start.
    pub fn libpq_uses_tls(&self, connection: &str) -> Option<bool> {
        let mut psql = Command::new(directory().join("psql"));
        psql.args([
            "--no-psqlrc",
            "--tuples-only",
            "--no-align",
            connection,
            "--command",
        ]);
        psql.arg("SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid()")
            .env("HOME", self.dir.path());
        let output = psql.output().expect("psql starts");
        output
            .status
            .success()
            .then(|| lines(&output.stdout) == ["t"])
    }

    /// The result of a statement, one line per row.
    ///
    /// # Panics
    /// When it is refused.
    pub fn query(&self, sql: &str) -> Vec<String> {
        let output = self.psql("postgres", sql).output().expect("psql starts");
        assert!(
            output.status.success(),
            "{sql}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        lines(&output.stdout)
    }

    /// The result of a statement in `database`; `None` if it fails.
    ///
    /// # Panics
    /// When psql does not start.
    pub fn query_in(&self, database: &str, sql: &str) -> Option<Vec<String>> {
        let output = self.psql(database, sql).output().expect("psql starts");
        output.status.success().then(|| lines(&output.stdout))
    }

    fn psql(&self, database: &str, sql: &str) -> Command {
        let mut command = Command::new(directory().join("psql"));
        command
            .args([
                "--no-psqlrc",
                "--tuples-only",
                "--no-align",
                "--username=banyan",
                "--dbname",
                database,
            ])
            .args([
                "--host",
                &self.at.ip().to_string(),
                "--port",
                &self.at.port().to_string(),
            ])
            .args(["--command", sql])
            .env("PGPASSWORD", PASSWORD)
            .env("PGCONNECT_TIMEOUT", "5");
        command
    }

    fn wait_ready(&self) {
        wait::until("the database answers", || {
            self.psql("postgres", "SELECT 1")
                .output()
                .is_ok_and(|output| output.status.success())
        });
    }
}

impl Drop for Database {
    fn drop(&mut self) {
        // Its children end with it, and take their shared memory along.
        self.process.signal(Signal::QUIT);
        self.process.wait();
    }
}

/// Debian's PgBouncer in front of a database, which ends when this is dropped.
#[derive(Debug)]
pub struct Pooler {
    at: SocketAddr,
    _process: Process,
}

impl Pooler {
    /// Its values of `pool_mode`.
    pub const MODES: [&str; 3] = ["session", "transaction", "statement"];

    /// Starts it on port 6432 of the database's address, with one pool for each mode.
    ///
    /// # Panics
    /// When it does not start (`cargo xtask test` installs it).
    pub fn start(database: &Database) -> Self {
        let dir = database.dir.path();
        let host = database.at.ip();
        let port = database.at.port();
        let pools = Self::MODES.map(|mode| {
            format!("{mode} = host={host} port={port} dbname=postgres pool_mode={mode}\n")
        });
        // By default, it waits 15 s after it has failed to reach the server.
        let settings = format!(
            "[databases]\n{}[pgbouncer]\nlisten_addr = {host}\nunix_socket_dir =\n\
             auth_type = scram-sha-256\nauth_file = users\nserver_login_retry = 1\n",
            pools.concat()
        );
        fs::write(dir.join("pooler.ini"), settings).expect("the settings are written");
        fs::write(dir.join("users"), format!("\"banyan\" \"{PASSWORD}\"\n"))
            .expect("the users are written");
        let mut command = as_postgres(Path::new("/usr/sbin/pgbouncer"));
        command.arg("pooler.ini").current_dir(dir);
        let process = Process::start(&mut command, &dir.join("pooler.log"))
            .expect("install it with `apt-get install pgbouncer`");
        let at = SocketAddr::new(host, 6432);
        wait::until("PgBouncer listens", || wait::is_listening(at));
        Self {
            at,
            _process: process,
        }
    }

    /// The connection string of one mode's pool.
    pub fn connection(&self, mode: &str) -> String {
        format!(
            "host={} port={} user=banyan dbname={mode} password={PASSWORD}",
            self.at.ip(),
            self.at.port()
        )
    }
}

fn lines(output: &[u8]) -> Vec<String> {
    String::from_utf8_lossy(output)
        .lines()
        .map(str::to_owned)
        .collect()
}

/// Copies a certificate into the server's directory; returns the arguments that select it.
fn secured(dir: &Path, certificate: &Path) -> Vec<String> {
    let own = dir.join("server.pem");
    fs::copy(certificate, &own).expect("the certificate is copied");
    fs::set_permissions(&own, fs::Permissions::from_mode(0o600)).expect("its key is nobody else's");
    let own = own.display();
    let words = [
        "ssl=on".to_owned(),
        format!("ssl_cert_file={own}"),
        format!("ssl_key_file={own}"),
    ];
    words
        .into_iter()
        .flat_map(|word| ["-c".to_owned(), word])
        .collect()
}

fn run(dir: &Path, at: SocketAddr, tls: &[String]) -> Process {
    let mut command = program("postgres");
    command
        .arg("-D")
        .arg(dir.join("data"))
        .args([
            "-h",
            &at.ip().to_string(),
            "-p",
            &at.port().to_string(),
            "-c",
            "fsync=off",
        ])
        .args(["-c", "unix_socket_directories="])
        .args(tls)
        .current_dir(dir);
    Process::start(&mut command, &dir.join("log")).expect("postgres starts")
}

/// One of PostgreSQL's programs.
fn program(name: &str) -> Command {
    as_postgres(&directory().join(name))
}

/// PostgreSQL and PgBouncer refuse to run as root.
fn as_postgres(path: &Path) -> Command {
    if !rustix::process::geteuid().is_root() {
        return Command::new(path);
    }
    let mut command = Command::new("setpriv");
    command
        .args(["--reuid=postgres", "--regid=postgres", "--init-groups"])
        .arg(path);
    command
}

/// The directory of the server's programs: Debian keeps them out of PATH, one directory per version.
fn directory() -> PathBuf {
    let versions = fs::read_dir("/usr/lib/postgresql")
        .into_iter()
        .flatten()
        .flatten();
    let found = versions.map(|version| version.path().join("bin"));
    let is_there = |path: &PathBuf| {
        fs::metadata(path.join("initdb"))
            .is_ok_and(|metadata| metadata.permissions().mode() & 0o111 != 0)
    };
    let configured = Command::new("pg_config").arg("--bindir").output();
    let configured = configured
        .map(|output| PathBuf::from(String::from_utf8_lossy(&output.stdout).trim()))
        .ok();
    found
        .chain(configured)
        .filter(is_there)
        .max()
        .unwrap_or_default()
}

const PASSWORD: &str = "canary-4c1e";
