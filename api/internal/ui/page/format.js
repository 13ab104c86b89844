// Turns figures, times and other people's text into strings for reading.

export const none = "–";

// Intl.NumberFormat would load its tables before the first picture.
export const number = n => n == null ? none : String(n).replace(/(?<!\.\d*)\B(?=(\d{3})+\b)/g, ",");
export const rate = n => n == null ? none : n < 100 ? String(+n.toPrecision(3)) : number(Math.round(n));
export const millis = ms => ms == null ? none : ms < 1000 ? `${rate(ms)} ms` : `${rate(ms / 1000)} s`;
export const count = (n, noun) => `${number(n)} ${noun}${n === 1 ? "" : "s"}`;
const capital = text => text.replace(/^[a-z](?=[a-z]* )/, c => c.toUpperCase()); // not n1, not mqtt.max_qos
export const sentence = text => capital(text) + (text.endsWith(".") ? "" : ".");
export const words = text => text.split(",").map(word => word.trim()).filter(Boolean);
export const sum = (list, of) => list.reduce((n, item) => n + (of(item) ?? 0), 0);

export function size(bytes) {
  if (bytes == null) return none;
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  let i = 0;
  for (; bytes >= 1024 && i < units.length - 1; i++) bytes /= 1024;
  return `${rate(bytes)} ${units[i]}`;
}

export function duration(seconds) {
  const [unit, length] =
    [["d", 86400], ["h", 3600], ["min", 60]].find(([, n]) => seconds >= 2 * n) ?? ["s", 1];
  return `${Math.floor(seconds / length)} ${unit}`;
}

export const since = at => at ? duration(Math.max(0, Date.now() - new Date(at)) / 1000) : none;
export const clock = at => new Date(at).toTimeString().slice(0, 8);

/** The local time, with its date unless that is today. */
export function moment(at) {
  if (!at) return none;
  const day = new Date(at).toDateString();
  return (day === new Date().toDateString() ? "" : day.slice(4) + " ") + clock(at);
}

// Characters that cannot be seen, or that reorder what stands around them.
const unseen = /[\p{Cc}\p{Bidi_Control}\u200b\u2028\u2029\u2060\ufeff]/gu;
const hex = (n, digits) => n.toString(16).padStart(digits, "0");

export const visible = text => text.replace(unseen, c => "\\u" + hex(c.charCodeAt(0), 4));
export const cut = (text, most) => text.length > most ? text.slice(0, most) + "…" : text;
export const fromBase64 = text => Uint8Array.from(atob(text), c => c.charCodeAt(0));

/** The first bytes of a payload: as text if they are UTF-8, else in hexadecimal. */
export function payloadText(bytes, most) {
  const part = bytes.subarray(0, most), more = bytes.length > most ? "…" : "";
  try {
    const text = new TextDecoder("utf-8", { fatal: true }).decode(part, { stream: more !== "" });
    return text.replace(/[^\n\t]+/g, visible) + more;
  } catch {
    return "hex " + Array.from(part, b => hex(b, 2)).join(" ") + more;
  }
}

// Between single quotes, sh, fish and PowerShell do not agree on what these mean.
const unquotable = /[\\'"\u2018-\u201f]/;

/** Quotes a word for a shell, because people paste commands that hold what a client chose. */
function quoted(word, ownJSON) {
  if (/^(?![=@])[\w@+=:./-]+$/.test(word)) return word;
  const unsafe = unquotable.test(ownJSON ? word.replaceAll('"', "") : word) || visible(word) !== word;
  return `'${unsafe ? "<fill in>" : word}'`;
}

/**
 * command("node drain", ["n2"], { wait: true }) is a command line. Empty flags are left out.
 * ownJSON allows double quotes. It is only for what the caller has typed.
 */
export function command(verb, args = [], flags = {}, { ownJSON } = {}) {
  const options = Object.entries(flags).filter(([, value]) => value)
    .flatMap(([name, value]) => value === true ? ["--" + name] : ["--" + name, String(value)]);
  const words = args.some(a => /^\s*-/.test(a)) ? [...options, "--", ...args] : [...args, ...options];
  return ["flotilla", verb, ...words.map(word => quoted(word, ownJSON))].join(" ");
}

/** The protocol and transport of a client. The broker serves an MQTT-SN client as an MQTT 5 connection. */
export function clientProtocol({ mqtt_version: version, transport }) {
  if (transport === "sn" || transport === "dtls") return `MQTT-SN 1.2, ${transport === "sn" ? "udp" : "dtls"}`;
  if (transport.startsWith("kafka")) return `Kafka, ${transport === "kafka" ? "tcp" : "tls"}`;
  return `MQTT ${version}, ${transport}`;
}
