// Drives weir ui --live in Chromium; test/kube starts it with the pods of its testdata/ui/laptop.yaml. Arguments: the browser,
// the page, and the name of a part. SCREENSHOTS names a folder for pictures.
import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { chromium } from "playwright-core";

const [executablePath, site, part] = process.argv.slice(2);
const patience = 90_000;
const browser = await chromium.launch({ executablePath, args: ["--no-proxy-server", "--disable-gpu"] });
const page = await browser.newPage({ viewport: { width: 1440, height: 860 } });
page.setDefaultTimeout(patience);
const faults = [];
page.on("pageerror", (e) => faults.push(e.stack));

const find = (selector, hasText) => page.locator(selector, { hasText }).first();
const see = (selector, text) => find(selector, text).waitFor();
const look = (name) => page.screenshot({ path: `${process.env.SCREENSHOTS}/laptop-${name}.png` });

/** Returns the row of the list that has a pair and an outcome. It skips a denial that only the newest flows have yet. */
const row = (client, server, outcome) => find(`.connections a:is([href*="flow=history"], [href*="flow=unapplied"]):has(> .${outcome})`, `default/${client} → default/${server}`);

const kubectl = (args, input) => execFileSync("kubectl", args, { input, encoding: "utf8", timeout: patience });
const apply = (yaml) => kubectl(["apply", "-f", "-"], yaml);

function passes(client, server, path = "/") {
  const address = kubectl(["get", "pod", server, "-o", "jsonpath={.status.podIP}"]);
  return spawnSync("kubectl", ["exec", client, "--", "timeout", "5", "wget", "-qO-", `http://${address}${path}`], { timeout: patience }).status == 0;
}

async function passesSoon(...call) {
  const end = Date.now() + patience;
  while (!passes(...call)) {
    assert.ok(Date.now() < end, `${call} is denied`);
    await page.waitForTimeout(1000);
  }
}

const parts = {
  // One port has an allowed request and two denied ones, which the offered policies allow in turn.
  async outcomes() {
    await passesSoon("client", "api", "/public");
    for (const path of ["/admin", "/secret"]) assert.ok(!passes("client", "api", path));
    await row("client", "api", "allowed").waitFor();
    await row("client", "api", "denied").click();
    await see(".others h3", "1 still denied");
    await look("outcomes");

    apply(await find(".remedy pre").textContent());
    await see("aside > p .badge.allowed");
    await look("one-mended");
    await find(".others li:has(.denied) a").click();
    apply(await find(".remedy pre").textContent());
    await row("client", "api", "denied").waitFor({ state: "detached" });
    for (const path of ["/admin", "/secret"]) await passesSoon("client", "api", path);
  },

  // The denial stays until both ends allow the call.
  async ends() {
    assert.ok(!passes("stranger", "web"));
    await row("stranger", "web", "denied").click();
    await see(".remedy h3", "These policies would allow it");
    const [egress, ingress] = (await find(".remedy pre").textContent()).split("\n---\n");

    apply(egress);
    await see("aside > p", "80/TCP at ingress");
    await row("stranger", "web", "denied").waitFor();
    await look("one-end");

    apply(ingress);
    await row("stranger", "web", "allowed").waitFor();
    await passesSoon("stranger", "web");
    await look("both-ends");
  },

  async unapplied() {
    await passesSoon("client", "web");
    await row("client", "web", "cut").click();
    await see(".effects", "cut: ingress");
    await look("unapplied");
  },

  // The agent of the servers' node has stopped.
  async unheard() {
    await see(".status", "does not answer");
    assert.ok(!passes("stranger", "api"));
    await passesSoon("client", "web");
    await row("client", "web", "unknown").waitFor();
    await row("stranger", "api", "denied").click();
    await see("aside h3", "Denied by default");
    await look("unheard");
  },
};

try {
  await page.goto(`${site}#namespace=default`);
  await parts[part]();
  assert.deepEqual(faults, []);
} catch (e) {
  await look(`${part}-failed`);
  console.log(faults, await page.locator("body").innerText());
  throw e;
} finally {
  await browser.close();
}
