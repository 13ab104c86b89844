// The sign-in page: single sign-on if the node offers it, and the form for an API key.

import { key, setKey } from "./api.js";
import { fill, h } from "./dom.js";
import { beat } from "./live.js";
import { card, field, heading, name, note, problem, said, soft, valuesOf } from "./parts.js";
import { begin, expired, keepFresh, offer, tokens } from "./signin.js";

/** @typedef {Error & {status?: number}} Refusal */

/**
 * A node does not tell a caller what is wrong with its credentials.
 * @param {Refusal} refusal
 * @returns {Error | undefined} undefined if the caller has not tried to sign in yet
 */
function explain(refusal) {
  const held = tokens();
  if (held && expired()) {
    return Object.assign(new Error("your sign-in has expired"), { hints: held.failure ? [held.failure] : [] });
  }
  if (refusal.status !== 401) return refusal;
  if (held) return new Error("the cluster does not accept the identity provider's token. The node's log has the reason");
  return key() ? new Error("the key is invalid, expired or revoked") : undefined;
}

/**
 * @param {import("./signin.js").Provider} provider
 * @param {(err: Error) => void} fail
 */
const signOn = (provider, fail) => [
  h("button.primary", { type: "button", disabled: !isSecureContext, onclick: () => begin(provider).catch(fail) },
    "Sign in with SSO"),
  isSecureContext
    ? soft("You sign in at ", name(new URL(provider.authorization_endpoint).host), ".")
    : note("warn", h("p", "Single sign-on needs HTTPS or localhost. Open the dashboard at such an address.")),
];

/**
 * Resolves when the provider has renewed the expired token after all, or the form is gone.
 * @param {Element} form
 */
async function renewedLate(form) {
  while (form.isConnected && (expired() || !tokens())) {
    await new Promise(resolve => setTimeout(resolve, beat));
    await keepFresh();
  }
}

/**
 * Shows the page, and resolves when there are credentials to try. Only a click leads to the provider, so a
 * refusal cannot cause a redirect loop.
 * @param {Element} main
 * @param {Refusal} refusal
 * @returns {Promise<void>}
 */
export function askToSignIn(main, refusal) {
  const reason = explain(refusal), renewable = expired() && tokens()?.refresh;
  if (!renewable) setKey("");
  const trouble = h("div", reason && problem(reason)), sso = h("div.stack.sso"), submit = h("button.primary", "Sign in");
  const form = h("form.login", card("", heading("Sign in"), trouble, sso,
    field("API key", /** @type {any} */ ({ name: "key", type: "password", required: true, pattern: "[ -~]+" })), submit,
    soft("The key is kept until you close this tab. An administrator can create one with:"),
    h("code.block", "flotilla apikey add NAME --role viewer")));
  fill(main, form);
  form.querySelector("input").focus();
  offer().then(provider => {
    if (!provider) return;
    fill(sso, signOn(provider, err => fill(trouble, problem(err))));
    submit.classList.toggle("primary", !isSecureContext);
  }).catch(err => fill(sso, note("warn", h("p", "Single sign-on is unavailable. ", said(err.message)))));
  return new Promise(resolve => {
    form.onsubmit = (/** @type {Event} */ event) => {
      event.preventDefault();
      setKey(String(valuesOf(form).key).trim());
      resolve();
    };
    if (renewable) renewedLate(form).then(resolve);
  });
}
