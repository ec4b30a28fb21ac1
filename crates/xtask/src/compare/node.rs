//! A node of the observed program, driven by its command line and by HTTP.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::thread;
use std::time::Duration;

use serde_json::Value;

use super::output::{Outcome, Output};
use super::side::Side;
use crate::shell::{self, Failure};

/// A cluster of one, which ends when it is dropped.
#[derive(Debug)]
pub struct Node {
    program: PathBuf,
    directory: PathBuf,
    server: Child,
}

impl Node {
    /// Starts an empty node, and waits until it is ready.
    pub fn start(side: &Side) -> Result<Self, Failure> {
        let directory = side.directory.join("node");
        if directory.exists() {
            fs::remove_dir_all(&directory).map_err(Failure::file(&directory))?;
        }
        let server = spawn(&side.program, &directory).map_err(Failure::file(&side.program))?;
        let node = Self {
            program: side.program.clone(),
            directory,
            server,
        };
        node.wait_for("/readyz", Output::is_success)?;
        // A new cluster begins with the first format, which refuses most settings.
        node.wait_for("/v1/status", |status| {
            status.json()["apply_version"].as_u64() > Some(1)
        })?;
        Ok(node)
    }

    /// Repeats a request until its response meets the condition.
    pub fn wait_for(
        &self,
        path: &str,
        condition: impl Fn(&Output) -> bool,
    ) -> Result<Output, Failure> {
        let started = shell::now();
        loop {
            match self.get(path) {
                Ok(response) if condition(&response) => return Ok(response),
                last if started.elapsed() > TIMEOUT => {
                    return Err(Failure::Precondition {
                        step: format!("waiting for {path} of {}", self.directory.display()),
                        result: last?.text,
                    });
                }
                _ => thread::sleep(Duration::from_millis(20)),
            }
        }
    }

    /// Writes a file for later commands.
    pub fn write(&self, name: &str, text: &str) -> Result<(), Failure> {
        let path = self.directory.join(name);
        fs::write(&path, text).map_err(Failure::file(&path))
    }

    /// Runs a command of the observed program. Spaces separate the arguments.
    pub fn command(&self, line: &str) -> Result<Output, Failure> {
        self.command_of(&self.program, line)
    }

    /// Runs a command of any program.
    pub fn command_of(&self, program: &Path, line: &str) -> Result<Output, Failure> {
        let output = command(program, &self.directory)
            .args(line.split_whitespace())
            .output()
            .map_err(Failure::file(program))?;
        Ok(Output {
            outcome: Outcome::Exit(output.status.code()),
            text: String::from_utf8_lossy(&output.stdout).into_owned(),
            errors: String::from_utf8_lossy(&output.stderr).into_owned(),
        })
    }

    /// Runs `banyan apply` on a TOML text.
    pub fn apply(&self, resources: &str) -> Result<Output, Failure> {
        self.write("resources.toml", resources)?;
        self.command("apply -f resources.toml -o json")
    }

    /// Stores resources that later steps need.
    pub fn prepare(&self, resources: &Value) -> Result<(), Failure> {
        self.send("POST", "/v1/apply", resources)?
            .require("storing resources")?;
        Ok(())
    }

    /// Reads as the provider.
    pub fn get(&self, path: &str) -> Result<Output, Failure> {
        self.send("GET", path, &Value::Null)
    }

    /// Sends a request as the provider. Null stands for no body.
    pub fn send(&self, method: &str, path: &str, body: &Value) -> Result<Output, Failure> {
        self.send_as(PROVIDER_TOKEN, method, path, body)
    }

    /// Sends a request with a token.
    pub fn send_as(
        &self,
        token: &str,
        method: &str,
        path: &str,
        body: &Value,
    ) -> Result<Output, Failure> {
        let body = if body.is_null() {
            String::new()
        } else {
            body.to_string()
        };
        // A response to HTTP/1.0 has no chunks, and ends with its connection.
        let request = format!(
            "{method} {path} HTTP/1.0\r\nHost: {HTTP}\r\nAuthorization: Bearer {token}\r\n\
             Content-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        );
        exchange(&request).map_err(|error| Failure::Precondition {
            step: format!("{method} {path}"),
            result: format!("{error}; see {}", self.directory.join("log").display()),
        })
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.server.kill();
        let _ = self.server.wait();
    }
}

fn spawn(program: &Path, directory: &Path) -> io::Result<Child> {
    fs::create_dir_all(directory)?;
    fs::write(directory.join("node.toml"), NODE_FILE)?;
    fs::write(directory.join("api.token"), PROVIDER_TOKEN)?;
    let log = File::create(directory.join("log"))?;
    command(program, directory)
        .args(["server", "--config", "node.toml"])
        .stdout(log.try_clone()?)
        .stderr(log)
        .spawn()
}

fn command(program: &Path, directory: &Path) -> Command {
    let mut command = Command::new(program);
    command
        .current_dir(directory)
        .env_clear()
        .env("BANYAN_TOKEN", PROVIDER_TOKEN);
    command
}

fn exchange(request: &str) -> io::Result<Output> {
    let mut stream = TcpStream::connect(HTTP)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.write_all(request.as_bytes())?;
    let mut response = Vec::new();
    stream.read_to_end(&mut response)?;
    let response = String::from_utf8_lossy(&response);
    let (head, body) = response
        .split_once("\r\n\r\n")
        .ok_or(io::ErrorKind::UnexpectedEof)?;
    let status = head
        .split(' ')
        .nth(1)
        .and_then(|status| status.parse().ok())
        .ok_or(io::ErrorKind::InvalidData)?;
    Ok(Output {
        outcome: Outcome::Http(status),
        text: body.to_owned(),
        errors: String::new(),
    })
}

/// The content of the node's `token_file`.
pub const PROVIDER_TOKEN: &str = "the-token-of-a-node-in-its-own-namespace";

const HTTP: &str = "127.0.0.1:8080";
const TIMEOUT: Duration = Duration::from_secs(60);

const NODE_FILE: &str = r#"
[node]
id = 1
data_dir = "data"
[sip]
listen = ["udp://127.0.0.1:5060", "tcp://127.0.0.1:5060"]
[media]
address = "127.0.0.1"
ports = "10000-40000"
[recording]
directory = "."
[overload]
scheduling_delay = "10s"
[http]
listen = "127.0.0.1:8080"
token_file = "api.token"
rate_per_minute = 1000000
"#;
