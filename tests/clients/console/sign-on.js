// The login with OpenID Connect, at npm's oidc-provider, to three nodes behind a load balancer.

import assert from "node:assert/strict";
import { createSign, generateKeyPairSync } from "node:crypto";
import { once } from "node:events";
import { createServer as createHttpServer } from "node:http";
import { connect, createServer } from "node:net";
import { text } from "node:stream/consumers";

import Provider from "oidc-provider";

import { MARKUP } from "./fixture.js";
import { eventually, withTab } from "./tab.js";

const USER = `ann${MARKUP}@example.com`;

/** Passes connections to one node, until `turn` chooses the next. */
async function startBalancer(addresses) {
  const sockets = new Set();
  let turns = 0;
  const server = createServer((client) => {
    const [host, port] = addresses[turns % addresses.length].split(":");
    const node = connect(Number(port), host);
    for (const socket of [client, node]) sockets.add(socket.on("error", () => {}));
    client.pipe(node).pipe(client);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");

  const turn = () => {
    turns += 1;
    for (const socket of sockets) socket.destroy();
    sockets.clear();
  };
  return { url: `https://127.0.0.1:${server.address().port}`, turn };
}

/** A provider whose key can be replaced, and whose next ID token can be changed. It logs in whoever is typed into its form. */
class IdentityProvider {
  /** Every token that it has issued. */
  tokens = [];
  changeToken = null;

  constructor(issuer, balancer) {
    Object.assign(this, { issuer, balancer });
    this.rotateKey();
    this.server = createHttpServer((request, response) =>
      request.url.startsWith("/interaction/") ? this.#interact(request, response) : this.provider.callback()(request, response),
    );
  }

  start = () => once(this.server.listen(Number(new URL(this.issuer).port), "127.0.0.1"), "listening");

  /** It forgets its sessions too. */
  rotateKey() {
    this.key = generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey;
    const redirect_uris = [`${this.balancer.url}/login/callback`];
    this.provider = new Provider(this.issuer, {
      clients: [{ client_id: "console", client_secret: "a secret: 100%", redirect_uris }],
      jwks: { keys: [this.key.export({ format: "jwk" })] },
      pkce: { required: () => true },
      claims: { email: ["email", "email_verified"] },
      features: { devInteractions: { enabled: false } },
      findAccount: (_, id) => ({ accountId: id, claims: () => ({ sub: id, email: USER, email_verified: true }) }),
    });
    this.provider.use(async (context, next) => {
      await next();
      if (!context.body?.id_token) return;
      if (this.changeToken) context.body.id_token = this.#changed(context.body.id_token, this.changeToken);
      this.tokens.push(context.body.id_token, context.body.access_token);
    });
  }

  #changed(token, { key = this.key, ...changes }) {
    const [header, claims] = token.split(".");
    const changed = JSON.stringify({ ...JSON.parse(Buffer.from(claims, "base64url")), ...changes });
    const signed = `${header}.${Buffer.from(changed).toString("base64url")}`;
    return `${signed}.${createSign("RSA-SHA256").update(signed).sign(key, "base64url")}`;
  }

  async #interact(request, response) {
    if (request.method === "GET") {
      response.setHeader("Content-Type", "text/html");
      return response.end('<link rel="icon" href="data:,"><form method="post"><button name="user" value="7">Sign in</button></form>');
    }

    const accountId = new URLSearchParams(await text(request)).get("user");
    const grant = new this.provider.Grant({ accountId, clientId: "console" });
    grant.addOIDCScope("openid email");
    // Another node has to end the login.
    this.balancer.turn();
    await this.provider.interactionFinished(request, response, { login: { accountId }, consent: { grantId: await grant.save() } });
  }
}

export async function singleSignOn(addresses, issuer, password) {
  const balancer = await startBalancer(addresses.split(","));
  const provider = new IdentityProvider(issuer, balancer);
  return withTab(balancer.url, async (tab) => {
    const seen = [];
    tab.log.otherOrigin = issuer;
    tab.page.on("request", (request) => seen.push(request.url()));
    tab.page.on("response", (response) => seen.push(JSON.stringify(response.headers())));

    await grantWithoutProvider(tab, password);
    await provider.start();
    await logsIn(tab, provider, password);
    await rejectsWrongTokens(tab, provider);
    await rejectsWrongAddresses(tab, provider);

    provider.rotateKey();
    await signOn(tab);
    await tab.shows(USER, tab.page.getByRole("banner"));

    seen.push(await tab.page.content(), JSON.stringify(await tab.page.context().cookies()));
    assert(provider.tokens.length > 0 && provider.tokens.every((token) => !seen.join().includes(token)));
  });
}

/** Goes to the provider's form, without a session on either side. */
async function begin(tab, next = "/topics") {
  await tab.page.context().clearCookies();
  await tab.page.goto(`${tab.base}/login/provider?next=${encodeURIComponent(next)}`);
}

async function signOn(tab, next) {
  await begin(tab, next);
  await tab.button("Sign in").click();
}

async function isRejected(tab, reason) {
  await tab.shows(reason);
  await tab.check();
  await tab.open("/topics");
  assert.equal(new URL(tab.page.url()).pathname, "/login");
}

async function grantWithoutProvider(tab, password) {
  await tab.open("/acls/add");
  tab.expectFailure(503);
  await tab.follow("Log in with single sign-on");
  await tab.shows("The identity provider is unavailable");

  await tab.fill({ User: "admin", Password: password });
  await tab.press("Log in");
  await tab.fill({ User: USER, "Resource name": "payroll" });
  await tab.field("DESCRIBE$").check();
  await tab.press("Preview");
  await tab.press("Add ACLs");
  await tab.press("Log out");
}

async function logsIn(tab, provider, password) {
  // The node remembers for a moment that the provider was down.
  await eventually(async () => assert.equal((await tab.page.request.get(`${tab.base}/login/provider`, { maxRedirects: 0 })).status(), 303));
  await tab.open("/topics?q=pay");
  await tab.link("Log in with single sign-on").click();
  await tab.button("Sign in").click();
  await tab.page.waitForURL(`${tab.base}/topics?q=pay`);
  await tab.shows(USER, tab.page.getByRole("banner"));

  provider.balancer.turn();
  await tab.open("/topics");
  assert.deepEqual((await tab.rows("topics")).map(([topic]) => topic), ["payroll"]);

  const headers = { Authorization: `Basic ${btoa(`admin:${password}`)}` };
  const ended = await tab.page.request.post(`${tab.base}/users/logout`, { headers, form: { step: "confirm", name: USER } });
  assert.equal(ended.status(), 200);
  await tab.open("/topics");
  assert.equal(new URL(tab.page.url()).pathname, "/login");
}

async function rejectsWrongTokens(tab, provider) {
  for (const [changes, reason] of [
    [{ nonce: "another" }, "nonce is not that of this login"],
    [{ iss: "https://another.example" }, "issuer is not"],
    [{ aud: "another" }, "audience is not"],
    [{ exp: Math.floor(Date.now() / 1000) - 60 }, "has expired"],
    [{ key: generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey }, "has not signed"],
  ]) {
    provider.changeToken = changes;
    tab.expectFailure(401);
    await signOn(tab);
    await isRejected(tab, reason);
  }
  provider.changeToken = null;
}

async function rejectsWrongAddresses(tab, provider) {
  for (const [name, reason] of [["state", "The state is not"], ["iss", "comes from another issuer"]]) {
    await begin(tab);
    const resumed = await tab.page.request.post(tab.page.url(), { form: { user: "7" }, maxRedirects: 0 });
    const returned = await tab.page.request.get(resumed.headers().location, { maxRedirects: 0 });
    const callback = new URL(returned.headers().location);
    callback.searchParams.set(name, MARKUP);

    tab.expectFailure(401);
    await tab.page.goto(callback.href);
    await isRejected(tab, reason);
  }

  // The overview sends this user on to the topics.
  await signOn(tab, `${provider.issuer}/elsewhere`);
  await tab.page.waitForURL(`${tab.base}/topics`);
  const foreignHost = await tab.page.request.get(`${tab.base}/login/provider`, { headers: { Host: "another.example" }, maxRedirects: 0 });
  assert.equal(foreignHost.status(), 403);
}
