// Compares the page with real packets in Chromium; test/hubble starts it. Arguments: the browser, the program weir, the
// directory of a lab of examples/shop on two nodes, the page of a relay, and that of node n1. The node n2 runs shop/api.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { renameSync, rmSync, writeFileSync } from "node:fs";
import { chromium } from "playwright-core";

const [executablePath, program, lab, relayed, ofClientNode] = process.argv.slice(2);
const patience = 120_000;
const browser = await chromium.launch({ executablePath, args: ["--no-proxy-server", "--disable-gpu"] });
const page = await browser.newPage({ viewport: { width: 1440, height: 860 } });
page.setDefaultTimeout(patience);
const faults = [];
page.on("pageerror", (e) => faults.push(e.stack));

const find = (selector, hasText) => page.locator(selector, { hasText }).first();
const see = (selector, text) => find(selector, text).waitFor();
const click = (selector, text) => find(selector, text).click();
const look = (name) => process.env.SCREENSHOTS && page.screenshot({ path: `${process.env.SCREENSHOTS}/states-${name}.png` });

/** @type {(...args: string[]) => Promise<{ok: boolean, text: string}>} */
const weir = (...args) => new Promise((done) => execFile(program, args, { timeout: patience }, (error, out, err) => done({ ok: !error, text: out + err })));
const inLab = (...args) => weir("lab", "--dir", lab, ...args);
const from = (client, ...command) => inLab("exec", client, "--", ...command);
const openDenials = async () => (await weir("flows", "denied", "--server=127.0.0.1:4245")).text;
const socketOf = (node) => `--socket=${lab}/nodes/${node}/run/weir.sock`;

async function must(result) {
  const { ok, text } = await result;
  assert.ok(ok, text);
}

/** Repeats a check until it throws no more. */
async function eventually(check) {
  const end = Date.now() + patience;
  for (;;) {
    try {
      return await check();
    } catch (error) {
      if (Date.now() > end) throw error;
    }
    await page.waitForTimeout(1000);
  }
}

const { endpoints } = await (await page.request.get(`${relayed}api/endpoints`)).json();
const addressOf = (pod) => endpoints.find((e) => e.name == pod).addresses.find((a) => a.includes("."));
const connects = async (client, server, port) => (await from(client, "timeout", "2", "bash", "-c", `exec 3<>/dev/tcp/${addressOf(server)}/${port}`)).ok;
const request = async (method, path) => (await from("shop/api", "curl", "--noproxy", "*", "-sm20", "-o/dev/null", "-w%{http_code}", "-X", method,
  "--resolve", "rates.example.com:80:192.0.2.80", `http://rates.example.com${path}`)).text;

function apply(name, yaml) {
  writeFileSync(`${lab}/new.yaml`, yaml);
  renameSync(`${lab}/new.yaml`, `${lab}/source/${name}.yaml`);
}
const remove = (name) => rmSync(`${lab}/source/${name}.yaml`, { force: true });

/** @type {(name: string) => Promise<string[]>} the outcomes that the list has for a pair and a port */
const outcomesOf = (name) => page.locator(".connections a", { hasText: name }).evaluateAll((rows) => rows.map((row) => row.lastElementChild.className));
const seeOutcomes = (name, ...wanted) => eventually(async () => assert.deepEqual(await outcomesOf(name), wanted, name));
const open = (site, state = "") => page.goto(`${site}#namespace=shop&hide=none${state}`);

// The shop's policies deny these calls at both ends.
const calls = [
  { client: "frontend", server: "api", port: 9001, nodes: { egress: "n1", ingress: "n2" } },
  { client: "api", server: "frontend", port: 8080, nodes: { egress: "n2", ingress: "n1" } },
];

function policyFor({ client, server, port }, direction) {
  const [subject, side, peer] = direction == "egress" ? [client, "to", server] : [server, "from", client];
  return `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: ${client}-${direction}, namespace: shop},
  spec: {podSelector: {matchLabels: {app: ${subject}}}, policyTypes: [${direction == "egress" ? "Egress" : "Ingress"}],
    ${direction}: [{${side}: [{podSelector: {matchLabels: {app: ${peer}}}}], ports: [{port: ${port}}]}]}}`;
}

/**
 * Compares the page and the list of open denials with a packet. The sets have the names of the policies that are written,
 * and of those that are in force at their ends.
 */
async function compare(call, { written, inForce, stopped }) {
  const { client, server, port } = call;
  const allows = (policies) => policies.has(`${client}-egress`) && policies.has(`${client}-ingress`);
  const passes = await connects(`shop/${client}`, `shop/${server}`, port);
  assert.equal(passes, allows(inForce));

  const [shown = "absent", ...others] = await outcomesOf(`shop/${client} → shop/${server} ${port}/TCP`);
  assert.deepEqual(others, []);
  assert.equal((await openDenials()).includes(`shop/${client} -> shop/${server} ${port}/TCP`), shown == "denied");

  // The end on a stopped node is judged by the written policies, unless they allow the call.
  const right = [passes ? "allowed" : "denied"];
  if (stopped) right.push("unknown", allows(written) ? "unknown" : "denied");
  if (stopped == call.nodes.egress) right.push("absent");
  assert.ok(right.includes(shown), `${client} → ${server} is ${shown}, and not ${right}`);
}

const steps = {
  async "a denied address or request hides no allowed one"() {
    await eventually(async () => assert.ok(await connects("customer", "shop/frontend", 8080)));
    assert.ok(!(await connects("abuser", "shop/frontend", 8080)));
    for (const name of ["ads", "rates"]) await from("shop/api", "dig", "@192.0.2.53", `${name}.example.com`);
    assert.deepEqual([await request("GET", "/rates/eur"), await request("POST", "/rates/eur"), await request("GET", "/admin")], ["200", "403", "403"]);

    const mixed = ["world → shop/frontend 8080", "shop/api → rates.example.com 80", "shop/api → world 53"];
    await open(relayed);
    for (const name of mixed) await seeOutcomes(name, "denied", "allowed");
    await see('.port.allowed[title^="world → shop/frontend"]');
    await look("mixed");

    await find("select[aria-label=Verdict]").selectOption({ label: "Allowed" });
    for (const name of mixed) await seeOutcomes(name, "allowed");
    await click(".connections a", "world → shop/frontend");
    await see("aside h2", "203.0.113.10 →");
    assert.doesNotMatch(await find("aside").innerText(), /would pass now/);
  },

  async "an open panel follows its policy, and leads to the denials that remain"() {
    await open(relayed);
    await click(".denials a", "shop/api → rates.example.com");
    await see(".others h3", "1 still denied");
    for (const remaining of [1, 0]) {
      await see(".remedy pre");
      await look("requests");
      apply(`request-${remaining}`, await find(".remedy pre").textContent());
      await see("aside > p .badge.allowed");
      await see("aside > p", "denied it at that time, but it would pass now");
      assert.doesNotMatch(await find("aside").innerText(), /Denied/);
      if (remaining > 0) await click(".others li:has(.denied) a");
      if (remaining > 0) await see("aside > p .badge.denied");
    }
    await seeOutcomes("shop/api → rates.example.com 80", "allowed");
    await eventually(async () => assert.deepEqual([await request("POST", "/rates/eur"), await request("GET", "/admin")], ["200", "200"]));
  },

  async "a denial between two nodes stays until both ends allow it"() {
    const name = "shop/api → shop/frontend 8080";
    const staysAtIngress = async () => {
      await see("aside > p", "8080/TCP at ingress");
      await seeOutcomes(name, "denied");
      assert.match(await openDenials(), /shop\/api -> shop\/frontend 8080\/TCP, at ingress/);
    };
    assert.ok(!(await connects("shop/api", "shop/frontend", 8080)));
    await page.keyboard.press("Escape");
    await eventually(async () => {
      await click(".denials a", name);
      assert.match(page.url(), /flow=history/);
    });
    await see(".remedy h3", "These policies would allow it");
    const [egress, ingress] = (await find(".remedy pre").textContent()).split("\n---\n");

    await must(weir(socketOf("n2"), "endpoint", "audit", "pod-name:shop/api", "on"));
    await staysAtIngress();
    await must(weir(socketOf("n2"), "endpoint", "audit", "pod-name:shop/api", "off"));
    await see("aside > p", "8080/TCP at egress");

    apply("offered-egress", egress);
    await staysAtIngress();
    await look("one-end");
    assert.ok(!(await connects("shop/api", "shop/frontend", 8080)));

    apply("offered-ingress", ingress);
    await seeOutcomes(name, "allowed");
    await see("aside h3", "Allowed by the rule");
    await eventually(async () => assert.ok(await connects("shop/api", "shop/frontend", 8080)));
    for (const direction of ["egress", "ingress"]) remove(`offered-${direction}`);
  },

  async "a call whose denying node is not heard is not green"() {
    const isStopped = async (site) => {
      await open(site);
      await seeOutcomes("ops/scanner → shop/api 9000", "closed");
      await click(".connections a", "ops/scanner → shop/api 9000");
      await see("aside h3", "Denied by the rule ingressDeny[0]");
    };
    assert.ok(!(await connects("ops/scanner", "shop/api", 9000)));
    assert.ok(await connects("shop/frontend", "shop/api", 9000));
    await isStopped(ofClientNode);
    await seeOutcomes("shop/frontend → shop/api 9000", "allowed");

    await must(inLab("stop", "n2"));
    await isStopped(relayed);
    await seeOutcomes("shop/frontend → shop/api 9000", "unknown");
    await click(".connections a", "shop/frontend → shop/api 9000");
    await see("aside .badge", "unknown");
    await see(".status", /^Node \S*n2 does not answer; check its agent with weir status/);
    await look("unknown");
  },

  async "panels say that a node is missing, and recover when it is back"() {
    const flow = page.url();
    await page.goto(`${relayed}#view=policies`);
    await click("td a", "shop/api");
    await see("aside h3", /Selects 0 pods on the nodes that answer; those of \S*n2 are missing/);

    await page.goto(flow);
    await see("aside .badge", "unknown");
    await must(inLab("start", "n2"));
    await see("aside > p .badge.allowed");
    await see(".card", "NetworkPolicy shop/api");
  },

  async "the filter takes a time, a number and the page's word for a verdict"() {
    await page.goto(`${relayed}#view=flows`);
    await find("form input").fill("--since 1h --last 1 --verdict denied");
    await page.keyboard.press("Enter");
    await see(".tally", /^1 event/);
    await see("[role=row] .badge", "denied");
    assert.equal(await find("select[aria-label=Time]").inputValue(), "1h");
  },

  async "the page agrees with the packets while an end changes or stops"() {
    let seed = Number(process.env.RAPID_SEED ?? 1) % 2147483647 || 1;
    console.log(`  seed ${seed}`);
    const pick = (choices) => {
      seed = (seed * 48271) % 2147483647;
      return choices[seed % choices.length];
    };

    const ends = calls.flatMap((call) => Object.entries(call.nodes).map(([direction, node]) => ({
      name: `${call.client}-${direction}`, node, yaml: policyFor(call, direction),
    })));
    const cluster = { written: new Set(ends.map((end) => end.name)), inForce: new Set(), stopped: "" };
    for (const end of ends) apply(end.name, end.yaml);

    const toggle = ({ name, yaml }) => (cluster.written.delete(name) ? remove(name) : (cluster.written.add(name), apply(name, yaml)));
    const stopOrStart = async () => {
      const node = cluster.stopped || pick(["n1", "n2"]);
      await must(inLab(cluster.stopped ? "start" : "stop", node));
      cluster.stopped = cluster.stopped ? "" : node;
    };

    await open(relayed);
    for (let step = 0; step <= (process.env.WEIR_SOAK ? 60 : 6); step++) {
      if (step % 3 == 2) await stopOrStart();
      else if (step > 0) toggle(pick(ends));

      for (const { name } of ends.filter((end) => end.node != cluster.stopped)) cluster.inForce[cluster.written.has(name) ? "add" : "delete"](name);
      console.log(`  in force: ${[...cluster.inForce]}; stopped: ${cluster.stopped}`);

      // The page would agree too early if it still showed the former step.
      if (cluster.stopped) await see(".coverage", `node ${cluster.stopped}: its agent does not answer`);
      for (const call of calls) await eventually(() => compare(call, cluster));
    }
  },
};

try {
  for (const [name, step] of Object.entries(steps)) {
    console.log(name);
    await step();
  }
  assert.deepEqual(faults, []);
} catch (e) {
  console.log(faults, await page.locator("body").innerText(), await openDenials());
  throw e;
} finally {
  await browser.close();
}
