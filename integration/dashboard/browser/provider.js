// A real OpenID Connect provider on loopback. sso_test.go starts it, and passes its settings in PROVIDER.
// Every code and token that it issues is appended to the file `ledger`, so that tests can search for leaks.

import { generateKeyPairSync } from "node:crypto";
import { appendFileSync } from "node:fs";
import { text } from "node:stream/consumers";
import Provider from "oidc-provider";

const { issuer, redirects, ledger } = JSON.parse(process.env.PROVIDER);
const hour = 3600;

/** The accounts, with the lifetime of their access tokens in seconds. */
const people = {
  ada: { name: "Ada <b>Lovelace</b>", groups: ["staff", "sre"] },
  brief: { name: "Brief Visitor", groups: ["sre"], lifetime: 6 },
  guest: { name: "Guest", groups: ["canteen"] },
  support: { name: "Acme Support", groups: ["acme-support"] },
};

// The provider's own pages load a font from the internet.
const show = (ctx, body) => Object.assign(ctx, { type: "html", body: `<!doctype html><title>Provider</title>${body}` });
const submit = (form, label) => `<button form="${form}">${label}</button>`;

const provider = new Provider(issuer, {
  clients: [{
    client_id: "flotilla", token_endpoint_auth_method: "none", redirect_uris: redirects,
    grant_types: ["authorization_code", "refresh_token", "urn:ietf:params:oauth:grant-type:device_code"],
  }, {
    client_id: "pipeline", client_secret: "pipeline", grant_types: ["client_credentials"], response_types: [],
  }],
  jwks: { keys: [generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey.export({ format: "jwk" })] },
  cookies: { keys: ["only for tests"] },
  claims: { openid: ["sub"], profile: ["name"] },
  findAccount: (_, sub) => ({ accountId: sub, claims: () => ({ sub, name: people[sub].name }) }),
  clientBasedCORS: (_, origin, client) => client.redirectUris.some(uri => new URL(uri).origin === origin),
  // By default, offline_access counts only together with prompt=consent.
  issueRefreshToken: () => true,
  expiresWithSession: () => false,
  rotateRefreshToken: true, // using a refresh token twice revokes the whole grant
  extraTokenClaims(_, { accountId }) {
    const { name, groups } = people[accountId] ?? { groups: ["sre"] };
    return { name, groups };
  },
  ttl: {
    AccessToken: (_, token) => people[token.accountId].lifetime ?? hour,
    ClientCredentials: hour, DeviceCode: hour, Grant: hour, IdToken: hour, Interaction: hour, RefreshToken: hour,
    Session: hour,
  },
  formats: {
    customizers: {
      jwt(ctx, _, { payload }) {
        if (ctx.get("X-Expired")) Object.assign(payload, { iat: payload.iat - 2 * hour, exp: payload.iat - hour });
      },
    },
  },
  renderError: (ctx, out) => Object.assign(ctx, { type: "text", body: JSON.stringify(out) }),
  features: {
    devInteractions: { enabled: false },
    clientCredentials: { enabled: true },
    revocation: { enabled: true },
    deviceFlow: {
      enabled: true,
      userCodeInputSource: (ctx, form) => show(ctx, form + submit("op.deviceInputForm", "Next")),
      userCodeConfirmSource: (ctx, form) => show(ctx, form + submit("op.deviceConfirmForm", "Approve")),
      successSource: ctx => show(ctx, "The device is signed in."),
    },
    resourceIndicators: {
      defaultResource: () => "urn:flotilla-admin",
      useGrantedResource: () => true,
      getResourceServerInfo: (_, urn) => ({ scope: "", audience: urn.slice(4), accessTokenFormat: "jwt" }),
    },
  },
});

/** The login page. It asks for a name only, and grants what the client has requested. */
async function interact(ctx) {
  const { params } = await provider.interactionDetails(ctx.req, ctx.res);
  if (ctx.method === "GET") {
    return show(ctx, `<form method="post"><label>Account <input name="account"></label>
      <button>Continue</button><button name="deny" value="yes">Deny</button></form>`);
  }
  const form = new URLSearchParams(await text(ctx.req)), accountId = form.get("account");
  let result = { error: "access_denied", error_description: "<img src=x> is not allowed here" };
  if (!form.has("deny")) {
    const grant = new provider.Grant({ accountId, clientId: params.client_id });
    grant.addOIDCScope(params.scope);
    result = { login: { accountId }, consent: { grantId: await grant.save() } };
  }
  ctx.status = 303;
  ctx.redirect(await provider.interactionResult(ctx.req, ctx.res, result));
}

provider.use((ctx, next) => ctx.path.startsWith("/interaction/") ? interact(ctx) : next());
provider.on("grant.success", ({ body, oidc: { params } }) => {
  const secrets = [body.access_token, body.refresh_token, body.id_token, params.code, params.device_code];
  appendFileSync(ledger, secrets.filter(Boolean).join("\n") + "\n");
});
provider.on("grant.error", (_, err) => console.log("provider:", err.error, err.error_detail ?? ""));
provider.on("server_error", (_, err) => console.log("provider:", err));
provider.listen(new URL(issuer).port, "127.0.0.1");
