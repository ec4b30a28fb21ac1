//! baresip, a softphone that plays a tone and records the audio that it receives.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::process::Process;
use crate::sipp::Transport;
use crate::{tone, wait};

/// A telephone at 127.0.0.1. Debian's baresip sends RTP from a wildcard socket, so its source address can't be any other.
#[derive(Debug)]
pub struct Telephone {
    user: String,
    port: u16,
    transport: Transport,
    dir: PathBuf,
    /// The tone that it plays.
    hertz: f64,
    process: Option<Process>,
}

impl Telephone {
    /// Writes the configuration of a telephone that plays `hertz` and answers every call.
    ///
    /// Uses `port` and the next one, and twenty RTP ports starting at `rtp`.
    ///
    /// # Panics
    /// When the directory can't be written.
    pub fn new(
        dir: &Path,
        user: &str,
        port: u16,
        rtp: u16,
        transport: Transport,
        hertz: f64,
    ) -> Self {
        let dir = dir.join(user);
        let recordings_dir = dir.join("heard");
        fs::create_dir_all(&recordings_dir).expect("the telephone's directory");
        let played = dir.join("played.wav");
        // baresip hangs up at the end of its file.
        tone::write(&played, hertz, wait::DEADLINE.as_secs() as u32).expect("the telephone's tone");
        let parameter = transport_parameter(transport);
        let account = format!(
            "<sip:{user}@127.0.0.1:{port}{parameter}>;regint=0;answermode=auto;audio_codecs=PCMA,PCMU\n"
        );
        let config = format!(
            "poll_method epoll\nsip_listen 127.0.0.1:{port}\nnet_interface 127.0.0.1\n\
             rtp_ports {rtp}-{}\ncall_local_timeout 60\ncall_max_calls 4\n\
             audio_source aufile,{}\naudio_player aubridge,{user}\naudio_alert aubridge,{user}-alert\n\
             ausrc_srate 8000\nauplay_srate 8000\nausrc_channels 1\nauplay_channels 1\nsnd_path {}\n\
             module_path {MODULES}\nmodule aufile.so\nmodule aubridge.so\nmodule sndfile.so\nmodule g711.so\n\
             module_app account.so\nmodule_app menu.so\n",
            rtp + 20,
            played.display(),
            recordings_dir.display()
        );
        for (name, text) in [
            ("config", config),
            ("accounts", account),
            ("contacts", String::new()),
        ] {
            fs::write(dir.join(name), text).expect("the telephone's configuration");
        }
        Self {
            user: user.to_owned(),
            port,
            transport,
            dir,
            hertz,
            process: None,
        }
    }

    /// Replaces G.711 with the one codec of a baresip module: `opus` or `g722`.
    ///
    /// # Panics
    /// When its configuration can't be written.
    pub fn use_only_codec(&self, module: &str) {
        let change = |name: &str, old: &str, new: &str| {
            let text =
                fs::read_to_string(self.dir.join(name)).expect("the telephone's configuration");
            fs::write(self.dir.join(name), text.replace(old, new))
                .expect("the telephone's configuration");
        };
        change("accounts", ";audio_codecs=PCMA,PCMU", "");
        change(
            "config",
            "module g711.so",
            &format!("opus_stereo no\nopus_sprop_stereo no\nmodule {module}.so"),
        );
    }

    /// The file that it plays.
    pub fn played_file(&self) -> PathBuf {
        self.dir.join("played.wav")
    }

    /// Configures registration at `registrar` with its user name, `password` and an expiry of `seconds`.
    ///
    /// # Panics
    /// When its configuration can't be written.
    pub fn register_at(&self, registrar: &str, password: &str, seconds: u32) {
        let user = &self.user;
        let parameter = transport_parameter(self.transport);
        let account = format!(
            "<sip:{user}@{registrar}{parameter}>;auth_user={user};auth_pass={password};regint={seconds};\
             answermode=auto;audio_codecs=PCMA,PCMU\n"
        );
        fs::write(self.dir.join("accounts"), account).expect("the telephone's account");
    }

    /// Configures media encryption: `srtp` if the peer supports it, `srtp-mand` always.
    ///
    /// # Panics
    /// When its configuration can't be written.
    pub fn set_media_encryption(&mut self, how: &str) {
        self.configure("module srtp.so");
        let path = self.dir.join("accounts");
        let known = fs::read_to_string(&path).expect("the telephone's account");
        fs::write(path, format!("{};mediaenc={how}\n", known.trim_end()))
            .expect("the telephone's account");
    }

    /// Trusts the CA in this file.
    ///
    /// # Panics
    /// When its configuration can't be written.
    pub fn trust(&self, authority: &Path) {
        self.configure(&format!("sip_cafile {}", authority.display()));
    }

    /// Presents the certificate in this file on incoming TLS connections.
    ///
    /// # Panics
    /// When its configuration can't be written.
    pub fn present_certificate(&self, certificate: &Path) {
        self.configure(&format!("sip_certificate {}", certificate.display()));
    }

    fn configure(&self, line: &str) {
        let path = self.dir.join("config");
        let known = fs::read_to_string(&path).expect("the telephone's configuration");
        fs::write(path, format!("{known}{line}\n")).expect("the telephone's configuration");
    }

    /// Its own address, as a delivery target. It listens for TLS at the next port.
    pub fn uri(&self) -> String {
        let port = self.port + u16::from(self.transport == Transport::Tls);
        format!(
            "sip:{}@127.0.0.1:{port}{}",
            self.user,
            transport_parameter(self.transport)
        )
    }

    /// Waits for calls.
    ///
    /// # Panics
    /// When baresip is not installed or does not become ready.
    pub fn start(&mut self) {
        self.run(&[]);
        let user = self.user.clone();
        wait::until(&format!("telephone {user} is ready"), || {
            self.raw_output().contains("baresip is ready")
        });
    }

    /// Calls `number` at the node that listens at `target`, and stays in the call until [`Telephone::stop`].
    ///
    /// # Panics
    /// When baresip is not installed.
    pub fn call(&mut self, number: &str, target: &str) {
        let uri = format!(
            "/dial sip:{number}@{target}{}",
            transport_parameter(self.transport)
        );
        self.run(&["-e", &uri]);
    }

    /// Waits until it has received a tone for this many tenths of a second in all.
    ///
    /// # Panics
    /// With its output, at the deadline.
    #[track_caller]
    pub fn await_tone(&self, hertz: f64, tenths: usize) {
        let received = wait::for_some(|| (self.tenths_with_tone(hertz) >= tenths).then_some(()));
        assert!(
            received.is_some(),
            "{} has not received {tenths} tenths of {hertz} Hz:\n{}",
            self.user,
            self.output()
        );
    }

    /// Waits until it and `other` have each received a further three seconds of the other's tone, and hangs up.
    #[track_caller]
    pub fn talk_and_hang_up(&mut self, other: &Telephone) {
        let own_before = self.tenths_with_tone(other.hertz);
        let other_before = other.tenths_with_tone(self.hertz);
        self.await_tone(other.hertz, own_before + 30);
        other.await_tone(self.hertz, other_before + 30);
        self.stop();
    }

    /// Waits until the other side has ended or refused its call.
    #[track_caller]
    pub fn await_hangup(&self) {
        wait::until("the call has ended", || {
            self.raw_output().contains("session closed")
        });
    }

    /// Hangs up, and ends the program.
    pub fn stop(&mut self) {
        if let Some(process) = self.process.as_mut() {
            process.signal(rustix::process::Signal::TERM);
            if process.wait().is_none() {
                process.kill();
            }
        }
    }

    /// The longest recording of received audio.
    pub fn received_audio(&self) -> Vec<i16> {
        self.recordings().max_by_key(Vec::len).unwrap_or_default()
    }

    fn recordings(&self) -> impl Iterator<Item = Vec<i16>> {
        let entries = fs::read_dir(self.dir.join("heard"))
            .into_iter()
            .flatten()
            .flatten();
        let recordings = entries
            .map(|entry| entry.path())
            .filter(|path| path.to_string_lossy().ends_with("-dec.wav"));
        recordings.filter_map(|path| tone::read(&path).ok())
    }

    /// Duration of a received tone in tenths of a second, summed over all recordings: a session change may start a new
    /// recording.
    pub fn tenths_with_tone(&self, hertz: f64) -> usize {
        self.recordings()
            .map(|samples| tone::tenths_with_tone(&samples, hertz))
            .sum()
    }

    /// The end of its output, without the bit rate updates.
    pub fn output(&self) -> String {
        let output = self.raw_output();
        let lines: Vec<_> = output
            .lines()
            .filter(|line| !line.contains("(bit/s)"))
            .collect();
        lines
            .get(lines.len().saturating_sub(40)..)
            .unwrap_or_default()
            .join("\n")
    }

    fn run(&mut self, arguments: &[&str]) {
        let log = self.dir.join("output");
        let mut command = Command::new("baresip");
        command
            .arg("-v")
            .arg("-f")
            .arg(&self.dir)
            .args(arguments)
            .current_dir(&self.dir);
        let process = Process::start(&mut command, &log);
        self.process =
            Some(process.expect("baresip starts; install it with `apt-get install baresip-core`"));
    }

    fn raw_output(&self) -> String {
        self.process
            .as_ref()
            .map(Process::output)
            .unwrap_or_default()
    }
}

fn transport_parameter(transport: Transport) -> &'static str {
    match transport {
        Transport::Udp => "",
        Transport::Tcp => ";transport=tcp",
        Transport::Tls => ";transport=tls",
    }
}

/// Debian's directory of baresip modules.
const MODULES: &str = "/usr/lib/baresip/modules";
