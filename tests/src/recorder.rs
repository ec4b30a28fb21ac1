//! A SIPREC recorder made of Debian's Kamailio and rtpengine (`tests/scenarios/recorder.cfg`).

use std::collections::BTreeMap;
use std::fs;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

use rustix::process::Signal;

use crate::process::Process;
use crate::{source, tone, wait};

/// A recorder at port 5060, and at 5061 for TLS.
#[derive(Debug)]
pub struct Recorder {
    kamailio: Process,
    rtpengine: Process,
    dir: PathBuf,
}

impl Recorder {
    /// # Panics
    /// When it does not start (`cargo xtask prove` installs it).
    pub fn start(dir: &Path, ip: IpAddr, certificate: &Path) -> Recorder {
        let dir = dir.join("recorder");
        fs::create_dir_all(&dir).expect("the recorder's directory");
        let mut command = Command::new("rtpengine");
        command.args([
            "--config-file=none",
            "--foreground",
            "--log-stderr",
            "--table=-1",
            "--num-threads=1",
        ]);
        command.args([
            format!("--interface={ip}"),
            format!("--listen-ng={ip}:2223"),
        ]);
        command
            .args([
                "--delete-delay=0",
                "--recording-method=pcap",
                "--recording-dir",
            ])
            .arg(&dir);
        let rtpengine =
            Process::start(&mut command, &dir.join("rtpengine.log")).expect("rtpengine starts");
        wait::until("rtpengine has its port", || {
            wait::is_bound((ip, 2223).into())
        });

        let template = fs::read_to_string(source::root().join("tests/scenarios/recorder.cfg"))
            .expect("a file");
        let config = template
            .replace("@IP@", &ip.to_string())
            .replace("@CERTIFICATE@", &certificate.to_string_lossy());
        fs::write(dir.join("recorder.cfg"), config).expect("a file");
        let mut command = Command::new("kamailio");
        command
            .args([
                "-DD",
                "--atexit=no",
                "-m",
                "64",
                "-M",
                "8",
                "-f",
                "recorder.cfg",
                "-Y",
            ])
            .arg(&dir)
            .current_dir(&dir);
        let kamailio =
            Process::start(&mut command, &dir.join("kamailio.log")).expect("Kamailio starts");
        wait::until("Kamailio has its port", || {
            wait::is_bound((ip, 5060).into())
        });
        Recorder {
            kamailio,
            rtpengine,
            dir,
        }
    }

    /// A line for each accepted request but OPTIONS: its method and Call-ID, and for an INVITE a summary of its metadata.
    pub fn requests(&self) -> Vec<String> {
        let output = self.kamailio.output();
        let requests = output
            .lines()
            .filter_map(|line| Some(line.split_once("RECEIVED ")?.1.to_owned()));
        requests
            .filter(|request| !request.starts_with("OPTIONS"))
            .collect()
    }

    /// The PCMA that rtpengine has decrypted and written so far, for each of its ports.
    pub fn streams(&self) -> Vec<Vec<i16>> {
        let mut streams = BTreeMap::<_, Vec<i16>>::new();
        for file in fs::read_dir(self.dir.join("pcaps"))
            .into_iter()
            .flatten()
            .flatten()
        {
            let capture = fs::read(file.path()).unwrap_or_default();
            // The capture has a header of 24 bytes, and each packet one of 16, before those of IPv4, UDP and RTP.
            let mut rest = capture.get(24..).unwrap_or_default();
            while let Some((head, more)) = rest.split_first_chunk::<16>() {
                let Some((packet, more)) =
                    more.split_at_checked(usize::from(head[9]) << 8 | usize::from(head[8]))
                else {
                    break;
                };
                if packet.get(29).is_some_and(|byte| byte & 0x7F == 8) {
                    streams
                        .entry([packet[22], packet[23]])
                        .or_default()
                        .extend(tone::from_a_law(&packet[40..]));
                }
                rest = more;
            }
        }
        streams.into_values().collect()
    }

    /// The ends of both logs.
    pub fn tail(&self) -> String {
        format!("{}\n{}", self.kamailio.tail(20), self.rtpengine.tail(20))
    }
}

impl Drop for Recorder {
    fn drop(&mut self) {
        // Kamailio ends its children on SIGTERM.
        self.kamailio.signal(Signal::TERM);
        self.kamailio.wait();
    }
}
