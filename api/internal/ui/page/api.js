// Asks the admin API with the caller's key, and finds another node when this one is gone.

import { queryOf, tenant } from "./address.js";
import { forgetTokens, keepFresh, tokens } from "./signin.js";

// In milliseconds. A node gives up a request after 10 s, and says who the caller is without asking anybody.
const answerWithin = 15000, greetWithin = 4000;
const keyItem = "flotilla-key", roles = ["viewer", "operator", "admin"];
const home = new URL(".", location.href).href; // a proxy may have put a path in front
const ofTenants =
  /^(clients|sessions|subscriptions|shares|streams|retained|explain|events|users|acls|bans|topics|search|top|history\/)\b/;

let base = home, others = [], leaving = new AbortController();
/** A nonce, and what the cluster with this id answers to it. */
let known = {};
const reading = new Map();

/** What /whoami has said last. */
export const caller = {};
export const may = role => roles.indexOf(caller.role) >= roles.indexOf(role);

/** The API key or access token. It stays in this tab until the tab is closed, and travels in a header only. */
export const key = () => tokens()?.access ?? sessionStorage.getItem(keyItem);

/** Replaces all credentials of the tab. */
export function setKey(text) {
  forgetTokens();
  if (text) sessionStorage.setItem(keyItem, text);
  else sessionStorage.removeItem(keyItem);
}

/** A refusal of the API. Status 0 means that no node has answered. */
export class Problem extends Error {
  constructor(status, { detail, title, errors = [], hints = [] }) {
    super([detail || title,
      ...errors.map(e => [e.location, e.message].filter(Boolean).join(": "))].join("; "));
    Object.assign(this, { status, hints });
  }
}

/**
 * path`clients/${id}` escapes the value as one segment. A value that a reverse proxy or the browser would
 * normalize goes into the query instead: clients/-?id=a%2Fb.
 */
export function path(parts, id) {
  if (!id) throw new Error("the URL is missing a name");
  return /[/\\%]|^\.\.?$/.test(id)
    ? parts.join("-") + queryOf({ id })
    : parts.join(encodeURIComponent(id));
}

const proxyLogin = {
  detail: "a reverse proxy rejected the request because it requires its own authentication",
  hints: ["HTTP basic authentication uses the same header as API keys. Turn it off for this path"],
};

async function request(method, target, { body, at = base, within = answerWithin } = {}) {
  await keepFresh();
  const headers = {};
  if (key()) headers.Authorization = "Bearer " + key();
  if (body) headers["Content-Type"] = "application/json";
  const signal = AbortSignal.any([leaving.signal, AbortSignal.timeout(within)]);
  let answer, content;
  try {
    answer = await fetch(at + "api/v1/" + target,
      { method, headers, signal, body: JSON.stringify(body), cache: "no-store" });
    content = answer.status === 204 ? {} : await answer.json();
  } catch {
    // A node always sends JSON, so this came from a proxy. A 401 would be shown as a wrong API key.
    if (answer?.status === 401) throw new Problem(403, proxyLogin);
    const doubt = method === "GET" || target === "effects" ? "" : ". The change may have been applied: check before you retry";
    throw new Problem(0, { detail: "the node does not respond" + doubt });
  }
  if (answer.status === 401 && tokens()) {
    // The token may have expired on its way, as when the computer falls asleep. The node has then done nothing.
    await keepFresh();
    if (headers.Authorization !== "Bearer " + key()) return request(method, target, { body, at, within });
  }
  if (!answer.ok) throw new Problem(answer.status, { title: "HTTP " + answer.status, ...content });
  return content;
}

function targetOf(route, query) {
  const more = queryOf({ tenant: ofTenants.test(route) ? tenant() : "", ...query });
  return route + (route.includes("?") ? more.replace("?", "&") : more);
}

/** Reads. Those who ask the same at the same time share one request. */
export function get(route, query) {
  const target = targetOf(route, query);
  if (!reading.has(target)) reading.set(target, request("GET", target).finally(() => reading.delete(target)));
  return reading.get(target);
}

/** Reads a list. Without a majority it takes what the node has, and marks that as stale. */
export async function list(route, query) {
  try {
    return await get(route, query);
  } catch (err) {
    if (![502, 503].includes(err.status) || route === "streams") throw err; // streams have no stale list
    return { ...await get(route, { ...query, consistency: "stale" }), stale: true };
  }
}

/** Opens a response that goes on. It breaks off with signal, and when the page moves to another node. */
export async function openStream(route, query, signal) {
  await keepFresh();
  const headers = key() ? { Authorization: "Bearer " + key() } : {};
  const answer = await fetch(base + "api/v1/" + targetOf(route, query),
    { headers, signal: AbortSignal.any([leaving.signal, signal]), cache: "no-store" });
  if (answer.ok && answer.body) return answer.body;
  throw new Problem(answer.status, { title: "HTTP " + answer.status, ...await answer.json().catch(() => ({})) });
}

/** Changes something. It is never repeated, neither here nor at another node. */
export const send = (method, route, query, body) =>
  request(method, targetOf(route, query), { body }).finally(() => reading.clear());

/** Returns the effects that send would have with the same arguments. */
export async function predict(method, route, query, body) {
  const changes = [{ method, path: "/api/v1/" + targetOf(route, query), body }];
  return (await request("POST", "effects", { body: { changes } })).changes[0].effects;
}

/** What an address answers to a nonce, or null. The key does not go along. */
async function proofOf(at, nonce) {
  try {
    const answer = await fetch(`${at}ui/proof?nonce=${nonce}`,
      { signal: AbortSignal.timeout(greetWithin), redirect: "error" });
    return answer.ok ? await answer.text() : null;
  } catch {
    return null;
  }
}

/** Behind NAT or a tunnel, the address of a member may lead to any other server. */
const ofThisCluster = async at => known.proof && await proofOf(at, known.nonce) === known.proof;

/** Asks who the caller is: first the node that answered last, then the others. True: the node has changed. */
export async function greet() {
  let failure;
  for (const at of new Set([base, home, ...others])) {
    if (at !== base && !await ofThisCluster(at)) continue;
    try {
      const who = await request("GET", "whoami", { at, within: greetWithin });
      for (const field in caller) delete caller[field];
      Object.assign(caller, who);
    } catch (err) {
      if (!failure?.status) failure = err; // a refusal says more than silence
      continue;
    }
    if (at === base) return false;
    leaving.abort();
    reading.clear();
    [base, leaving] = [at, new AbortController()];
    return true;
  }
  throw failure;
}

export const loopback = host => /^(localhost|127\.[\d.]+|\[::1\])$/.test(host);

/** Host and port of an address. One that stands for all interfaces gets the host given. */
export function hostPort(addr, anyHost = new URL(base).hostname) {
  const [, host = "", port] = addr.match(/^(.*):(\d+)$/) ?? [];
  return [["", "0.0.0.0", "[::]"].includes(host) ? anyHost : host, port];
}

/** Notes where the other nodes answer, and how to know them. They serve no page that lacks a key. */
export async function learn({ nodes, cluster_id: id }) {
  if (!key()) return;
  if (known.id !== id) {
    // The node computes the proof, because browsers give a page without TLS no hash function.
    const nonce = crypto.getRandomValues(new Uint32Array(4)).join("-"), proof = await proofOf(base, nonce);
    if (/^[0-9a-f]{64}$/.test(proof)) known = { id, nonce, proof };
  }
  // Through a tunnel the addresses of members mean other machines or networks.
  const near = nodes.map(n => hostPort(n.admin_addr, hostPort(n.cluster_addr)[0]))
    .filter(([host, port]) => port && loopback(host) === loopback(location.hostname));
  if (loopback(location.hostname) && !near.some(([, port]) => port === location.port)) return;
  others = near.map(([host, port]) => `${location.protocol}//${host}:${port}/`);
}
