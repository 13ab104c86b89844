// The topics that the explorer knows, with their recent values, in bounded memory.

/**
 * @typedef {object} Value a message, as the API streams it
 * @property {string} topic
 * @property {string} at
 * @property {number} qos
 * @property {number} payload_bytes
 * @property {string} [client]
 * @property {boolean} [retain]
 * @property {string} [payload]
 * @property {string} [payload_base64]
 * @property {boolean} [truncated]
 * @property {number} [skipped]
 */

/**
 * @typedef {object} Sample what the page keeps of a message
 * @property {number} at
 * @property {number} size
 * @property {number} qos
 * @property {string | undefined} client
 * @property {string | undefined} text the payload, or undefined if the page has not read it
 * @property {boolean} binary text is base64
 * @property {boolean} cut text is only the beginning
 * @property {boolean} retain
 * @property {boolean} stored it was read from the retained messages, and not seen live
 * @property {number} skipped
 * @property {number} stream the number of the stream that brought it
 */

/** Beyond maxLevels or maxNames characters, only the selected topic and search results are added. */
export const maxLevels = 250000;
const maxNames = 16e6, reserve = 1.1, maxDepth = 32;
/** Beyond maxHeld bytes of values, every topic but the selected one keeps only the preview of its last. */
const maxHeld = 48 << 20, preview = 100;
const keptValues = 20, keptOfSelected = 600;
/** In milliseconds: the time over which a rate is averaged, and the error of a retained message's time. */
const rateSpan = 10000, storedSlack = 2000;

/** @type {(s: Sample | null) => number} */
const weight = s => 2 * Math.max(0, (s?.text?.length ?? 0) - preview);
/** @type {(s: Sample) => number} */
const olderWeight = s => weight(s) + 2 * (preview + (s.client?.length ?? 0)) + 150;

/** @type {(time: string) => number} milliseconds with their fraction, which orders the messages of one client */
const exactly = time => (Date.parse(time) || 0) + Number("0." + (/\.\d{3}(\d+)/.exec(time)?.[1] ?? 0));

/** A topic, a branch, or both. */
export class Level {
  /** @type {Level[] | null} */ children = null;
  /** @type {Sample | null} */ last = null;
  /** @type {Sample[] | null} oldest first */ older = null;
  /** The number of the last stream that showed a retained message here, or 0. */
  retained = 0;
  /** The time of the last live message with RETAIN. */
  retainAt = 0;
  /** Live messages of this topic alone. topics and heat include all levels below. */
  messages = 0;
  topics = 0;
  heat = 0;
  heatAt = 0;
  sorted = true;
  order = "";

  /** @param {string} path @param {Level | null} parent */
  constructor(path, parent) {
    this.path = path;
    this.parent = parent;
    /** @type {number} */
    this.depth = parent ? parent.depth + 1 : 0;
  }

  /** @returns {string} what the paths of the children start with */
  get prefix() { return this.parent ? this.path + "/" : ""; }
  /** @returns {string} */
  get name() { return this.path.slice(this.parent?.prefix.length); }

  /** The children by name, with 2 before 10. @returns {Level[]} */
  inOrder() {
    /** @type {Level[]} */
    const children = this.children ?? [];
    if (this.sorted) return children;
    this.sorted = true;
    for (const c of children) c.order ||= c.name.slice(0, 60).toLowerCase().replace(/\d+/g, n => n.padStart(8, "0"));
    return children.sort((a, b) => a.order < b.order ? -1 : a.order > b.order ? 1 : 0);
  }
}

export class Tree {
  root = new Level("", null);
  /** @type {Map<string, Level>} */ levels = new Map();
  /** It changes whenever a level or a topic is added. */
  shape = 0;
  selected = "";
  stream = 1;
  full = false;
  names = 0;
  held = 0;
  began = Date.now();

  /**
   * Finds or adds a level. It returns null if the tree is full.
   * @param {string} path
   * @param {boolean} [wanted] the user has asked for it
   */
  level(path, wanted = path === this.selected) {
    const known = this.levels.get(path), room = wanted ? reserve : 1;
    if (known) return known;
    if (this.levels.size >= maxLevels * room || this.names >= maxNames * room) {
      this.full = true;
      return null;
    }
    let parent = this.root;
    for (let end = -1; end < path.length;) {
      end = parent.depth + 1 < maxDepth ? path.indexOf("/", end + 1) : -1;
      if (end < 0) end = path.length;
      const part = path.slice(0, end);
      let level = this.levels.get(part);
      if (!level) {
        this.levels.set(part, level = new Level(part, parent));
        parent.sorted = !parent.children;
        if (parent.children) parent.children.push(level);
        else parent.children = [level];
      }
      parent = level;
    }
    this.names += path.length;
    this.shape++;
    return parent;
  }

  /**
   * @param {Value} v
   * @param {{stored?: boolean, read?: boolean, wanted?: boolean}} how read means that v includes its payload
   */
  add(v, { stored = false, read = false, wanted }) {
    const level = this.level(v.topic, wanted), at = exactly(v.at);
    if (!level) return;
    const { last } = level;
    if (!last) {
      this.shape++;
      for (let l = /** @type {Level | null} */ (level); l; l = l.parent) l.topics++;
    }
    if (!stored) this.count(level, 1 + (v.skipped ?? 0));
    const text = read ? v.payload ?? v.payload_base64 ?? "" : undefined;
    // The time of a retained message is too coarse to order it against a live one that is close to it. It is
    // newer all the same if it differs from the one that an earlier stream has shown.
    const changed = stored && last?.retain && last.stream < this.stream &&
      (last.size !== v.payload_bytes || text?.startsWith(last.text ?? "") === false);
    const deleted = level.retained === 0 && level.retainAt > Math.max(0, at - storedSlack) && !changed;
    if (stored && !deleted) level.retained = this.stream;
    if (!stored && v.retain && at >= level.retainAt) {
      [level.retained, level.retainAt] = [v.payload_bytes > 0 ? this.stream : 0, at];
    }
    const completes = read && last?.stored && last.text === undefined;
    if (last && (stored ? at <= last.at + storedSlack && !completes && !changed : !last.stored && at < last.at)) return;
    const copy = last?.stored && !stored && v.retain && Math.abs(at - last.at) < storedSlack && last.text === v.payload;
    this.keep(level, read && !completes && !copy, {
      at, size: v.payload_bytes, qos: v.qos, client: v.client && v.client.length > preview ? undefined : v.client,
      text, binary: !!v.payload_base64, cut: !!v.truncated,
      retain: stored || !!v.retain, stored, skipped: v.skipped ?? 0, stream: this.stream,
    });
  }

  /**
   * Adds an item of a list of retained messages, which has no payload.
   * @param {{topic: string, qos: number, payload_bytes: number, stored_at?: string}} m
   * @param {boolean} [wanted]
   */
  listed(m, wanted) { this.add({ ...m, at: m.stored_at ?? "" }, { stored: true, wanted }); }

  /** @param {Level} level @param {boolean} withHistory @param {Sample} sample */
  keep(level, withHistory, sample) {
    const { last } = level, most = level.path === this.selected ? keptOfSelected : keptValues;
    if (last && withHistory) {
      const older = level.older ??= [];
      older.push(last);
      this.held += olderWeight(last);
      while (older.length >= most) this.held -= olderWeight(/** @type {Sample} */ (older.shift()));
    }
    this.held += weight(sample) - weight(last);
    level.last = sample;
    if (this.held > maxHeld) this.shrink();
  }

  shrink() {
    this.held = 0;
    for (const level of this.levels.values()) {
      const { last } = level;
      if (level.path === this.selected) {
        this.held += (level.older ?? []).reduce((n, s) => n + olderWeight(s), weight(last));
        continue;
      }
      level.older = null;
      // A slice would keep the whole string alive.
      if (last?.text && weight(last) > 0) Object.assign(last, { text: structuredClone(last.text.slice(0, preview)), cut: true });
    }
  }

  /** @param {Level} level @param {number} messages */
  count(level, messages) {
    const now = Date.now() - this.began;
    level.messages += messages;
    for (let l = /** @type {Level | null} */ (level); l; l = l.parent) {
      l.heat = l.heat * Math.exp((l.heatAt - now) / rateSpan) + messages;
      l.heatAt = now;
    }
  }

  /** Messages per second in a level and below it. @param {Level} level */
  rate(level) {
    const now = Date.now() - this.began, span = rateSpan * (1 - Math.exp(-Math.max(now, 1000) / rateSpan));
    return level.heat * Math.exp((level.heatAt - now) / rateSpan) / span * 1000;
  }

  /** After a complete list of retained messages, unmarks those that it lacked: they went while no stream ran. */
  forgetUnlisted() {
    for (const level of this.levels.values()) {
      if (level.retained < this.stream && !level.path.startsWith("$")) level.retained = 0;
    }
  }
}
