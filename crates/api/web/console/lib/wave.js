// Converts any sound that the browser can play into a WAV file, which is all that a node reads.

/** The node then filters it down to 8 kHz. Ten minutes still fit into a request. */
const RATE = 16_000;
const HEADER_BYTES = 44;

/** @type {(file: Blob) => Promise<Blob>} */
export async function asWave(file) {
  if ((await file.slice(8, 12).text()) === "WAVE") return file;
  const sound = await new OfflineAudioContext(1, 1, RATE).decodeAudioData(await file.arrayBuffer()).catch((cause) => {
    throw new Error("file: This browser can't play that file. Choose an MP3 or WAV file.", { cause });
  });
  const channels = Array.from({ length: sound.numberOfChannels }, (_, at) => sound.getChannelData(at));
  const samples = new DataView(new ArrayBuffer(2 * sound.length));
  for (let at = 0; at < sound.length; at += 1) {
    const mean = channels.reduce((sum, channel) => sum + channel[at], 0) / channels.length;
    samples.setInt16(2 * at, Math.round(32_767 * Math.max(-1, Math.min(1, mean))), true);
  }
  return new Blob([header(samples.byteLength), samples], { type: "audio/wav" });
}

/**
 * The header for one channel of 16-bit PCM.
 * @param {number} sampleBytes
 */
function header(sampleBytes) {
  const bytes = new TextEncoder().encode("RIFF....WAVEfmt ....................data....");
  const fields = new DataView(bytes.buffer);
  fields.setUint32(4, HEADER_BYTES - 8 + sampleBytes, true);
  fields.setUint32(16, 16, true); // The size of the format.
  fields.setUint16(20, 1, true); // PCM.
  fields.setUint16(22, 1, true); // Channels.
  fields.setUint32(24, RATE, true);
  fields.setUint32(28, 2 * RATE, true); // Bytes a second.
  fields.setUint16(32, 2, true); // Bytes a sample.
  fields.setUint16(34, 16, true); // Bits a sample.
  fields.setUint32(40, sampleBytes, true);
  return bytes;
}
