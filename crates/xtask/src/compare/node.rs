//! A node of the observed program, driven by its command line and by HTTP.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::thread;
use std::time::Duration;

use serde_json::Value;

use super::output::{Outcome, Output};
use super::side::Side;
use crate::shell::{self, Failure};

/// A running node, which ends when it is dropped.
#[derive(Debug)]
pub struct Node {
    program: PathBuf,
    directory: PathBuf,
    address: IpAddr,
    server: Child,
}

impl Node {
    /// Starts an empty cluster of one at 127.0.0.1, and waits until it is ready.
    pub fn start(side: &Side) -> Result<Self, Failure> {
        Self::start_with_name_servers(side, &[])
    }

    /// The same with these values of `sip.dns`.
    pub fn start_with_name_servers(side: &Side, servers: &[String]) -> Result<Self, Failure> {
        let address = Ipv4Addr::LOCALHOST.into();
        let file = node_file(1, address, &format!("dns = {servers:?}"));
        let node = Self::spawn(side, "node", address, &file)?;
        node.wait_until_ready()?;
        Ok(node)
    }

    /// Starts three empty nodes with the virtual IP, in the order of their ids.
    pub fn start_three(side: &Side) -> Result<Vec<Self>, Failure> {
        let mut nodes = Vec::new();
        for id in 1..=3 {
            let address = Ipv4Addr::new(127, 0, 0, 10 + id).into();
            let tables = format!(
                r#"[cluster]
listen = "{address}:7000"
peers = ["1@127.0.0.11:7000", "2@127.0.0.12:7000", "3@127.0.0.13:7000"]
secret_file = "api.token"
detect = "5s"
[[home]]
name = "sip"
address = "{VIRTUAL_IP}/32"
sip = ["udp:5060"]
media_ports = "10000-19999"
"#
            );
            let file = node_file(id, address, "domain = \"banyan.test\"") + &tables;
            nodes.push(Self::spawn(side, &format!("node-{id}"), address, &file)?);
        }
        for node in &nodes {
            node.wait_until_ready()?;
        }
        Ok(nodes)
    }

    fn spawn(side: &Side, name: &str, address: IpAddr, file: &str) -> Result<Self, Failure> {
        let directory = side.directory.join(name);
        if directory.exists() {
            fs::remove_dir_all(&directory).map_err(Failure::file(&directory))?;
        }
        let server =
            spawn(&side.program, &directory, file).map_err(Failure::file(&side.program))?;
        Ok(Self {
            program: side.program.clone(),
            directory,
            address,
            server,
        })
    }

    fn wait_until_ready(&self) -> Result<(), Failure> {
        self.wait_for("/readyz", Output::is_success)?;
        // A new cluster begins with the first format, which refuses most settings.
        self.wait_for("/v1/status", |status| {
            status.json()["apply_version"].as_u64() > Some(1)
        })?;
        Ok(())
    }

    /// Its own address.
    pub fn address(&self) -> IpAddr {
        self.address
    }

    /// The directory in which its commands run.
    pub fn directory(&self) -> &Path {
        &self.directory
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
            .env("BANYAN_ENDPOINT", format!("http://{}", self.http()))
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
        self.request(
            &format!("Authorization: Bearer {token}"),
            method,
            path,
            body,
        )
    }

    /// Places a call as the provider.
    pub fn place_call(&self, key: &str, order: &Value) -> Result<Output, Failure> {
        let headers = format!("Authorization: Bearer {PROVIDER_TOKEN}\r\nIdempotency-Key: {key}");
        self.request(&headers, "POST", "/v1/calls", order)
    }

    fn request(
        &self,
        headers: &str,
        method: &str,
        path: &str,
        body: &Value,
    ) -> Result<Output, Failure> {
        let body = if body.is_null() {
            String::new()
        } else {
            body.to_string()
        };
        let http = self.http();
        // A response to HTTP/1.0 has no chunks, and ends with its connection.
        let request = format!(
            "{method} {path} HTTP/1.0\r\nHost: {http}\r\n{headers}\r\n\
             Content-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        );
        exchange(http, &request).map_err(|error| Failure::Precondition {
            step: format!("{method} {path}"),
            result: format!("{error}; see {}", self.directory.join("log").display()),
        })
    }

    fn http(&self) -> SocketAddr {
        SocketAddr::new(self.address, 8080)
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.server.kill();
        let _ = self.server.wait();
    }
}

fn spawn(program: &Path, directory: &Path, node_file: &str) -> io::Result<Child> {
    fs::create_dir_all(directory)?;
    fs::write(directory.join("node.toml"), node_file)?;
    fs::write(directory.join("api.token"), PROVIDER_TOKEN)?;
    let log = File::create(directory.join("log"))?;
    command(program, directory)
        .args(["server", "--config", "node.toml"])
        .stdout(log.try_clone()?)
        .stderr(log)
        .spawn()
}

/// `sip` has further lines of that table.
fn node_file(id: u8, address: IpAddr, sip: &str) -> String {
    format!(
        r#"
[node]
id = {id}
data_dir = "data"
[sip]
listen = ["udp://{address}:5060", "tcp://{address}:5060"]
{sip}
[media]
address = "{address}"
ports = "10000-40000"
[recording]
directory = "."
[overload]
scheduling_delay = "10s"
[http]
listen = "{address}:8080"
token_file = "api.token"
rate_per_minute = 1000000
"#
    )
}

fn command(program: &Path, directory: &Path) -> Command {
    let mut command = Command::new(program);
    command
        .current_dir(directory)
        .env_clear()
        .env("BANYAN_TOKEN", PROVIDER_TOKEN);
    command
}

fn exchange(http: SocketAddr, request: &str) -> io::Result<Output> {
    let mut stream = TcpStream::connect(http)?;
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

/// The virtual IP of three nodes.
pub const VIRTUAL_IP: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 10));

const TIMEOUT: Duration = Duration::from_secs(60);
