// Drives the shared page in Chromium, through a proxy; test/hubble and test/kube start it. Arguments: the browser, the proxy's
// address, and "cluster" if the source is the cluster of test/kube. The proxy keeps the prefix /tools/kept, strips /stripped,
// buffers, and redirects a request without the cookie login=yes.
import assert from "node:assert/strict";
import { chromium } from "playwright-core";

const [executablePath, proxy, source] = process.argv.slice(2);
const site = "http://ops.example.com";
const browser = await chromium.launch({ executablePath, args: ["--no-proxy-server", "--disable-gpu", `--host-resolver-rules=MAP ops.example.com ${proxy}`] });
const page = await browser.newPage({ viewport: { width: 1440, height: 860 } });
page.setDefaultTimeout(120_000);

let prefix = "";
const faults = [];
page.on("pageerror", (e) => faults.push(e.stack));
page.on("console", (m) => m.text().includes("Content Security Policy") && faults.push(m.text()));
page.on("requestfinished", (r) => r.isNavigationRequest() || r.url().startsWith(`${site}${prefix}/`) || faults.push(`loaded ${r.url()}`));

/** @type {(selector: string, hasText?: string | RegExp) => import("playwright-core").Locator} */
const find = (selector, hasText) => page.locator(selector, { hasText }).first();
/** @type {(selector: string, text?: string | RegExp) => Promise<void>} */
const see = (selector, text) => find(selector, text).waitFor();
const logIn = () => page.context().addCookies([{ name: "login", value: "yes", url: site }]);
const nextPoll = () => page.waitForResponse((r) => r.url().includes("api/stream?next=") && r.ok());

/** @type {(under: string, rest: string) => Promise<void>} */
async function open(under, rest) {
  await page.goto("about:blank");
  prefix = under;
  await page.goto(site + under + rest, { waitUntil: "commit" });
}

const steps = {
  async "each prefix works with and without its slash, and keeps the selection"() {
    await logIn();
    for (const under of ["/tools/kept", "/stripped"]) {
      for (const slash of ["/", ""]) {
        await open(under, `${slash}#view=flows`);
        await see("[role=gridcell]");
        assert.equal(page.url(), `${site}${under}/#view=flows`);
        assert.equal(await find("header").evaluate((e) => getComputedStyle(e).display), "flex", "the style sheet is loaded");
      }
    }
  },

  async "the table goes on through a proxy that buffers"() {
    await nextPoll();
    await nextPoll();
    assert.equal(await page.locator(".problem").count(), 0);
  },

  async "a login that has ended is named, and the table resumes after the next one"() {
    await page.context().clearCookies();
    await see(".status.denied", "asks for a login");
    await see(".problem", "asks for a login");
    await logIn();
    await find(".problem").waitFor({ state: "detached" });
    await nextPoll();
  },
};

const stepsInACluster = {
  async "new flows arrive"() {
    const before = await find(".tally").textContent();
    await page.waitForFunction((old) => document.querySelector(".tally")?.textContent != old, before);
  },

  async "a table without flows outlasts the proxy's time limit"() {
    await open("/stripped", "/#view=flows&filter=--port+9");
    await nextPoll();
    let starts = 0;
    page.on("request", (r) => r.url().includes("api/stream?q=") && starts++);
    for (let i = 0; i < 5; i++) await nextPoll();
    assert.equal(starts, 0);
  },

  async "the map leads from a denial to a policy with the workload's own selector"() {
    await open("/tools/kept", "#namespace=default");
    await see(".status", "healthy");
    await find(".denials a", /caller.* → default\/web/).click();
    await see(".card", "NetworkPolicy default/web");
    await see(".remedy pre", "app: caller");
    assert.doesNotMatch((await find(".remedy").textContent()) ?? "", /colour|cannot be read/);
    if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/shared.png` });
  },

  async "a policy is shown, with the command that tries a change"() {
    await find(".card a", "default/web").click();
    await see("aside pre", "podSelector");
    await see("aside", "weir policy diff --live");
    assert.equal(await page.locator("textarea").count(), 0);
  },

  async "the endpoints are listed"() {
    await find("nav a", "Endpoints").click();
    await see("td", "default/web");
  },
};

try {
  for (const [name, step] of Object.entries({ ...steps, ...(source == "cluster" && stepsInACluster) })) {
    console.log(name);
    await step();
    assert.deepEqual(faults, []);
  }
} catch (e) {
  console.log(page.url(), faults, await find("body").innerText());
  throw e;
} finally {
  await browser.close();
}
