// The frame around the pages: login, menu, routing, and the beat that keeps all of it current.

import { rules, users } from "./access.js";
import { announce } from "./action.js";
import { here, to } from "./address.js";
import { caller, get, greet, key, learn, may, setKey } from "./api.js";
import { audit } from "./audit.js";
import { bans } from "./bans.js";
import { capacity } from "./capacity.js";
import { client } from "./client.js";
import { topPage } from "./counters.js";
import { byID, fill, h, update } from "./dom.js";
import { events } from "./events.js";
import { topics } from "./explorer.js";
import { clock } from "./format.js";
import { share, shares, subscriptions } from "./lists.js";
import { beat, loadAll, loadDue } from "./live.js";
import { node, nodes } from "./nodes.js";
import { overview } from "./overview.js";
import { badge, card, field, heading, name, note, problem, soft, valuesOf } from "./parts.js";
import { settings } from "./settings.js";
import { clients, sessions } from "./sorted.js";
import { stream, streams } from "./streams.js";
import { chooser, oneTenant, tenants } from "./tenants.js";
import { messageHistory } from "./timeline.js";
import { retained } from "./topics.js";
import { endTryout, tryout } from "./tryout.js";

/** The pages that the caller may see. One without a title belongs to the entry of its plural. */
function pages() {
  const wide = !caller.tenant;
  return [
    ["Cluster", "overview", overview, "Overview", wide],
    ["Cluster", "nodes", nodes, "Nodes", wide], ["Cluster", "node", node, "", wide],
    ["Cluster", "capacity", capacity, "Capacity", wide],
    ["Cluster", "settings", settings, "Settings", wide],
    ["Messaging", "clients", clients, "Clients"], ["Messaging", "client", client, ""],
    ["Messaging", "sessions", sessions, "Sessions"],
    ["Messaging", "top", topPage, "Top"],
    ["Messaging", "subscriptions", subscriptions, "Subscriptions"],
    ["Messaging", "shares", shares, "Shared subscriptions"], ["Messaging", "share", share, ""],
    ["Messaging", "streams", streams, "Streams"], ["Messaging", "stream", stream, ""],
    ["Messaging", "topics", topics, "Topics"],
    ["Messaging", "retained", retained, "Retained"],
    ["Messaging", "history", messageHistory, "Message history"],
    [wide ? "Cluster" : "Messaging", "events", events, "Events"],
    ["Messaging", "try", tryout, "MQTT client", may("operator")],
    ["Access", "users", users, "Users"],
    ["Access", "rules", rules, "ACL"],
    ["Access", "bans", bans, "Bans"],
    ["Access", "tenants", tenants, "Tenants"], ["Access", "tenant", oneTenant, ""],
    ["Access", "audit", audit, "Audit log", wide && may("admin")],
  ].flatMap(([section, id, build, title, allowed = true]) => allowed ? { section, id, build, title } : []);
}

const main = byID("main");
const hiddenBeats = 10; // a hidden tab only keeps the mark in its title current, every so many beats
let signedIn = false, well = true, heardAt, shownPage;

function entitle() {
  document.title = `${well ? "" : "! "}${main.querySelector("h1")?.textContent ?? "No response"} · Flotilla`;
}

function route() {
  if (!signedIn) return;
  const all = pages(), { params } = here(), id = here().page || all[0].id, page = all.find(p => p.id === id);
  const entry = p =>
    h("a", { href: to(p.id), "aria-current": [id, id + "s"].includes(p.id) && "page" }, p.title);
  update(byID("menu"), [...Map.groupBy(all.filter(p => p.title), p => p.section)]
    .map(([section, entries]) => [h("span", section), entries.map(entry)]));
  document.querySelector("dialog")?.close(); // its question was about the page before
  try {
    if (!page) throw new Error("this page does not exist, or your key has no permission to view it");
    fill(main, page.build(params));
  } catch (err) {
    fill(main, heading("Nothing to show"), problem(err));
  }
  const current = byID("menu").querySelector("[aria-current]");
  if (current) byID("menu").scrollLeft = current.offsetLeft - innerWidth / 3;
  const choice = byID("tenant").querySelector("select");
  if (choice) choice.value = params.tenant ?? "";
  if (params.tenant && choice?.value !== params.tenant) fill(byID("tenant"), chooser()); // a new tenant
  if (shownPage && document.activeElement !== choice) main.querySelector("h1").focus({ preventScroll: true });
  if (shownPage !== id) scrollTo(0, 0);
  shownPage = id;
  entitle();
}

/** Shows the login, and returns when a key was typed. */
function login(refusal) {
  const refused = key() || refusal.status !== 401;
  signedIn = false;
  endTryout();
  setKey("");
  document.querySelector("dialog")?.close();
  for (const id of ["menu", "health", "tenant", "caller", "silence"]) fill(byID(id));
  return new Promise(resolve => {
    const onsubmit = event => {
      event.preventDefault();
      setKey(valuesOf(event.target).key.trim());
      resolve();
    };
    fill(main, h("form.login", { onsubmit }, card("", heading("Sign in"),
      field("API key", { name: "key", type: "password", required: true, pattern: "[ -~]+" }),
      refused &&
        problem(refusal.status === 401 ? new Error("the key is invalid, expired or revoked") : refusal),
      h("button.primary", "Sign in"),
      soft("The key is kept until you close this tab. An administrator can create one with:"),
      h("code.block", "flotilla apikey add NAME --role viewer"))));
    main.querySelector("input").focus();
    entitle();
  });
}

function signOut(event) {
  event.preventDefault();
  setKey("");
  location.reload(); // nothing that the key has read stays in memory
}

function showHealth(tone, text) {
  well = tone === "good";
  update(byID("health"), badge(tone, text));
  entitle();
}

async function watchHealth() {
  if (caller.tenant) return showHealth("good", "online");
  const status = await get("status").catch(() => null);
  if (status) await learn(status);
  if (!signedIn) return;
  if (!status) return showHealth("bad", "no response");
  showHealth(...status.healthy ? ["good", "healthy"] : ["warn", "needs attention"]);
}

async function pulse() {
  const before = caller.node, moved = await greet();
  heardAt = Date.now();
  fill(byID("silence"));
  update(byID("caller"), h("span", name(caller.actor.replace(/^key:/, ""), 24), ` (${caller.role})`),
    h("span", "served by ", name(caller.node, 24)),
    key() && h("a", { href: "#", onclick: signOut }, "Sign out"));
  if (!signedIn) {
    signedIn = true;
    route();
    fill(byID("tenant"), chooser());
  } else if (!document.hidden) {
    loadDue();
  }
  if (moved) {
    announce(`Node ${before} does not respond. Switched to ${caller.node}.`);
    loadAll();
  }
  watchHealth();
}

function silence() {
  showHealth("bad", "no response");
  update(byID("silence"), note("bad", h("p", h("b", "No node responds. "), "Retrying.",
    heardAt && ` The data shown is from ${clock(heardAt)}.`)));
}

/** Waits for the next beat, or until the tab is shown again. */
const rest = () => new Promise(resolve => {
  setTimeout(resolve, document.hidden ? hiddenBeats * beat : beat);
  document.onvisibilitychange = resolve;
});

async function run() {
  for (;;) {
    try {
      await pulse();
    } catch (err) {
      if ([401, 403, 429].includes(err.status)) {
        await login(err);
        continue;
      }
      if (err.status == null) reportError(err);
      silence();
    }
    await rest();
  }
}

byID("skip").onclick = event => {
  event.preventDefault();
  main.querySelector("h1")?.focus();
};
addEventListener("hashchange", route);
run();
