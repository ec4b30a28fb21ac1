//! Sets up the log as `[log]` of the node file describes it.

use config::NodeFile;
use config::node::LogFormat;

pub(super) fn start(file: &NodeFile) {
    use tracing_subscriber::EnvFilter;
    // Libraries log little by default; an operator can enable their logs by name.
    let quiet = format!("{LIBRARIES},{}", file.log.filter);
    let filter = EnvFilter::try_new(&quiet).unwrap_or_else(|error| {
        eprintln!("log.filter: {error}; \"info\" is used");
        EnvFilter::new(format!("{LIBRARIES},info"))
    });
    let builder = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(std::io::stderr);
    match file.log.format {
        LogFormat::Text => builder.with_target(false).with_ansi(false).init(),
        LogFormat::Json => builder.json().init(),
    }
}

/// Log levels of libraries. `sinks` logs sink errors itself.
const LIBRARIES: &str = "ractor=warn,openraft=error,rsasl=off,object_store=warn";
