// Drives the page of a directory, and the editor of a policy, in Chromium; test/hubble starts it. Arguments: the browser,
// weir, a directory, its page, a page with one policy, and the number of random directories. SCREENSHOTS names a folder for pictures.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { chromium } from "playwright-core";

const [executablePath, weir, directory, url, editor, seeds] = process.argv.slice(2);
const browser = await chromium.launch({ executablePath, args: ["--no-proxy-server", "--disable-gpu"] });
const page = await browser.newPage({ viewport: { width: 1440, height: 900 } });
page.setDefaultTimeout(60_000);
const faults = [];
page.on("pageerror", (e) => faults.push(e.stack));

const find = (selector, hasText) => page.locator(selector, { hasText }).first();
const see = (selector, text) => find(selector, text).waitFor();
const click = (selector, text) => find(selector, text).click();
const cell = (title) => `a.cell[title^="${title}"]`;
const look = (name) => process.env.SCREENSHOTS && page.screenshot({ path: `${process.env.SCREENSHOTS}/directory-${name}.png` });

const write = (...objects) => writeFileSync(`${directory}/objects.yaml`, objects.flat().join("\n---\n"));
const run = (...args) => execFileSync(weir, ["policy", ...args], { encoding: "utf8", stdio: ["ignore", "pipe", "ignore"] });

// go changes the address, and returns when the page has drawn it.
const go = (fragment) => page.evaluate((hash) => new Promise((done) => {
  addEventListener("hashchange", done, { once: true });
  location.hash = hash;
}), fragment);

async function open(fragment, ...objects) {
  write(...objects);
  await page.goto("about:blank");
  await page.goto(`${url}#${fragment}`);
  await see("main");
}

const deployment = (name, labels, ...ports) => `{apiVersion: apps/v1, kind: Deployment, metadata: {name: ${name}, namespace: t},
  spec: {selector: {matchLabels: {${labels}}}, template: {metadata: {labels: {${labels}}},
  spec: {containers: [{name: c, ports: [${ports.map((p, i) => `{name: ${i ? "spare" : "main"}, containerPort: ${p}}`)}]}]}}}}`;
const object = (head) => (name, spec) => `${head}\nmetadata: {name: ${name}, namespace: t}\nspec:\n  ${spec.join("\n  ")}`;
const policy = object("apiVersion: networking.k8s.io/v1\nkind: NetworkPolicy");
const ciliumPolicy = object("apiVersion: cilium.io/v2\nkind: CiliumNetworkPolicy");

const db = deployment("db", "app: db", 5432, 9187);
const web = deployment("web", "app: web", 80);
const openToIPv4 = policy("db", ["podSelector: {matchLabels: {app: db}}", "ingress:", "- {from: [{ipBlock: {cidr: 0.0.0.0/0}}], ports: [{port: 5432}]}"]);
const closed = policy("closed", ["podSelector: {}"]);

// takeOffer adds the policies of the open panel to the directory. The page notices that by itself.
async function takeOffer(...objects) {
  write(...objects, await find(".remedy pre").innerText());
}

function randomDirectory(seed) {
  const pick = (...from) => {
    seed = (Math.imul(seed, 1664525) + 1013904223) >>> 0;
    return from[(seed >>> 16) % from.length];
  };
  const app = () => `{matchLabels: {app: ${pick("db", "web", "job")}}}`;
  const rule = (word) => {
    const peer = pick(`podSelector: ${app()}`, ...["0.0.0.0/0", "'::/0'", "192.0.2.0/24"].map((cidr) => `ipBlock: {cidr: ${cidr}}`));
    return `{${word}: [{${peer}}], ports: [${pick("", "{port: 80}", "{port: 5432}", "{port: 8000, endPort: 8009}")}]}`;
  };
  const rules = () => pick(`ingress: [${rule("from")}, ${rule("from")}]`, `egress: [${rule("to")}, ${rule("to")}]`);
  return [db, web, deployment("job", "app: job"), ...[1, 2, 3, 4].map((i) => policy(`p${i}`, [`podSelector: ${pick("{}", app(), app())}`, rules()]))];
}

// outcomesOfTable returns "ROW>COLUMN OUTCOME" for each family of each cell of weir policy table.
function outcomesOfTable() {
  const [{ rows, columns }] = JSON.parse(run("table", directory, "-o", "json"));
  return rows.flatMap((row) => row.cells.flatMap((letters, i) => letters.split("/").filter((letter) => letter != "-").map(
    (letter) => `${row.name}>${columns[i]} ${/[IEB]/.test(letter) ? "denied" : "allowed"}`,
  )));
}

// shown runs in the page. It returns the same for the links of a selector, by their colours.
function shown(selector) {
  return [...document.querySelectorAll(selector)].flatMap((a) => {
    const name = new URLSearchParams(a.hash.slice(1)).get("flow").replace(/>IPv.$/, "");
    const coloured = [a, ...a.children].flatMap((part) => ["allowed", "denied"].filter((outcome) => part.classList.contains(outcome)));
    return coloured.map((outcome) => `${name} ${outcome}`);
  });
}

// pairsOfMap runs in the page. It returns "CLIENT SERVER OUTCOME" for each colour of an arrow, or of a cell of the map's matrix.
function pairsOfMap() {
  return [...document.querySelectorAll(".calls a.cell, .drawing svg a")].flatMap((a) => {
    const [client, , server] = (a.querySelector("title")?.textContent ?? a.title).split(" ");
    return ["allowed", "denied"].filter((outcome) => a.querySelector(`.${outcome}`)).map((outcome) => `${client} ${server} ${outcome}`);
  });
}

const steps = {
  async "a database that only IPv4 can reach is allowed and denied"() {
    await open("", db, web, openToIPv4);
    await see(`${cell("world → t/db 5432/TCP allowed in IPv4; denied at ingress in IPv6")} .allowed`);
    await click(cell("world → t/db 5432/TCP"));
    await see("aside h3", "Denied by default");
    await look("families");
    await click(".families a", "IPv4: allowed");
    await see("aside h3", "Allowed by the rule ingress[0]");

    await click("nav a", "Map");
    await see("select.set", "Allowed");
    await see(".connections a", "world → t/db 5432/TCP (IPv4)");
    await go("view=map&namespace=t&as=matrix");
    await see(".connections a", "world → t/db 5432/TCP (IPv6, denied)");
    await see('.calls a.cell[title^="t/web → t/db"] .allowed');
    await see('.calls a.cell[title^="t/web → t/db"] .denied');
    await look("matrix");
  },

  async "the table names ports, and the map has the node among the nodes and no audit"() {
    await open("", db, web, openToIPv4);
    await see(".matrix th small", "5432/TCP main");
    await go("view=map&namespace=(nodes)");
    await see(".connections a", "node → t/db");
    assert.doesNotMatch(await find(".legend").innerText(), /audit/);
    await go("view=map&namespace=(outside)");
    await see(".connections a", "world → t/db");
    assert.equal(await page.locator(".connections a", { hasText: "node" }).count(), 0);
  },

  async "an offered policy opens no other pair, and its panel follows the edit"() {
    const objects = [
      deployment("front", "app: site, tier: front", 80), deployment("admin", "app: site, tier: admin", 80),
      deployment("leader", "app: store, role: leader", 6379), deployment("follower", "app: store, role: follower", 6379), closed,
      policy("leader", ["podSelector: {matchLabels: {role: leader}}", "ingress: [{from: [{podSelector: {matchLabels: {tier: admin}}}, {podSelector: {matchLabels: {role: follower}}}]}]"]),
    ];
    await open("", objects);
    const before = await page.evaluate(shown, ".matrix td > a");
    await click(cell("t/front → t/follower 6379/TCP denied"));
    await see(".remedy pre", /role: follower.*tier: front/s);
    await look("offer");

    await takeOffer(objects);
    await see(`.chosen${cell("t/front → t/follower 6379/TCP allowed").slice(1)}`);
    await see("aside h3", "Allowed by the rule");
    const opened = (await page.evaluate(shown, ".matrix td > a")).filter((c) => !before.includes(c));
    assert.deepEqual(opened, ["t/front>t/follower:6379/TCP allowed"]);
  },

  async "an offered policy allows the whole world, a whole block and all ports"() {
    const objects = [db, policy("db", ["podSelector: {}", "policyTypes: [Ingress, Egress]", "ingress: [{from: [{ipBlock: {cidr: 192.0.2.0/24}}], ports: [{port: 9187}]}]"])];
    for (const name of ["world → t/db 5432/TCP", "192.0.2.0/24 → t/db 5432/TCP", "t/db → world all"]) {
      await open("", objects);
      await click(cell(`${name} denied`));
      await see(".remedy pre");
      await takeOffer(objects);
      await see(`${cell(`${name} allowed`)}.allowed`);
    }
  },

  async "an offered policy names what else it opens"() {
    await open("", web, ciliumPolicy("web", ["endpointSelector: {}", "egress: [{toFQDNs: [{matchName: a.example.com}], toPorts: [{ports: [{port: '443', protocol: TCP}]}]}]"]));
    await click(cell("t/web → world all denied"));
    await see(".others li", "t/web → fqdn:a.example.com all ports except 443/TCP: allow");
    await look("others");
  },

  async "the cells of an entity have explanations and policies"() {
    const objects = [web, db, ciliumPolicy("web", ["endpointSelector: {matchLabels: {app: web}}", "egress: [{toEntities: [kube-apiserver]}]"]),
      policy("db", ["podSelector: {matchLabels: {app: db}}", "policyTypes: [Egress]"])];
    await open("", objects);
    await click(cell("t/web → entity:kube-apiserver all allowed"));
    await see("aside h3", "Allowed by the rule egress[0]");
    assert.match(run("explain", "-f", directory, "t/web", "entity:kube-apiserver", "6443"), /egress\[0\]/);

    await click(cell("t/db → entity:kube-apiserver all denied"));
    await see(".remedy pre", /toEntities:\s+- kube-apiserver/);
    await look("entity");
    await takeOffer(objects);
    await see("aside h3", "Allowed by the rule");
  },

  async "a search finds a workload in a group, whose card names it"() {
    await open("view=map&namespace=t", web, deployment("cache", "app: cache", 6379), db);
    await see(".workload small", "cache, db");
    await find(".connections input").fill("> t/db");
    await see(".connections a", "world → t/web+2 5432/TCP");
    assert.equal(await page.locator(".connections a", { hasText: "→ world" }).count(), 0);
    await look("group");
  },

  async "a long name of a client leaves its server in the list"() {
    await open("view=map&namespace=t", db, openToIPv4, deployment("long-".repeat(12) + "job", "app: job"));
    const widths = await find(".connections .pair", /t\/long.* → t\/db/).evaluate((pair) => [...pair.children].map((name) => name.scrollWidth - name.clientWidth));
    assert.deepEqual(widths.map((hidden) => hidden > 0), [true, false]);
  },

  async "the address restores the page of a large table, and its selection is in view"() {
    const names = Array.from({ length: 45 }, (_, i) => `app${i}`);
    const own = (app) => policy(app, [`podSelector: {matchLabels: {app: ${app}}}`]);
    await open("", names.map((app) => deployment(app, `app: ${app}`, 80)), names.map(own));
    await page.getByRole("button", { name: "Next rows" }).click();
    await page.getByRole("button", { name: "Next columns" }).click();
    await page.reload();
    await see(".bar", /rows 41–.*columns 41–/s);

    const isInView = () => find(".matrix .chosen").evaluate((a) => {
      const box = a.getBoundingClientRect();
      return a.contains(document.elementFromPoint(box.x + box.width / 2, box.y + box.height / 2));
    });
    for (const flow of ["t/app43>t/app41:80/TCP", "t/app38>t/app37:80/TCP"]) {
      await page.goto("about:blank");
      await page.goto(`${url}#${new URLSearchParams({ flow })}`);
      await see("aside h3", "Denied by default");
      assert.ok(await isInView(), flow);
    }
    await look("large");
  },

  async "the corner of weir policy table -o html covers the names that slide under it"() {
    await page.goto("about:blank");
    await page.setContent(run("table", directory, "-o", "html"));
    await page.setViewportSize({ width: 400, height: 400 });
    assert.ok(await find("thead th").evaluate((corner) => {
      scrollTo(300, 300);
      const box = corner.getBoundingClientRect();
      return document.elementFromPoint(box.right - 5, box.bottom - 5) == corner;
    }));
    await page.setViewportSize({ width: 1440, height: 900 });
  },

  async "after an edit, the panel marks the lines of its own rule"() {
    await open("", db, web, openToIPv4);
    await click(cell("world → t/db 5432/TCP"));
    await click(".families a", "IPv4");
    await see("aside mark", "0.0.0.0/0");
    const line = Number(await find("aside mark").getAttribute("data-line"));

    write(policy("first", ["podSelector: {matchLabels: {app: web}}"]), db, web, openToIPv4);
    await see(`aside mark[data-line="${line + 6}"]`, "0.0.0.0/0");
    write(db, web, policy("db", ["podSelector: {matchLabels: {app: db}}"]));
    await see("aside h3", "Denied by default");
    await see(".chosen.denied");
  },

  async "every cell, arrow and filter has the verdicts of weir policy table"() {
    let splitCells = 0;
    for (let seed = 1; seed <= Number(seeds); seed++) {
      await open("", randomDirectory(seed));
      splitCells += await page.locator("a.split").count();
      const all = outcomesOfTable();
      const same = (found, wanted, what) => assert.deepEqual([...new Set(found)].sort(), [...new Set(wanted)].sort(), `seed ${seed}: ${what}`);

      for (const verdict of ["", "allowed", "denied"]) {
        const wanted = all.filter((outcome) => outcome.endsWith(verdict));
        const cellsWanted = all.filter((outcome) => !verdict || wanted.includes(outcome.replace(/\w+$/, verdict))); // a cell is shown whole
        await go(`view=table&verdict=${verdict}`);
        same(await page.evaluate(shown, ".matrix td > a"), cellsWanted, `the table of "${verdict}"`);

        await go(`view=map&namespace=t&as=matrix&verdict=${verdict}`);
        same(await page.evaluate(shown, ".connections li a"), wanted, `the list of "${verdict}"`);

        // Only pods have a card each.
        const pairs = wanted.map((outcome) => outcome.replace(/>(.*):\S+/, " $1")).filter((pair) => /^t\/\S+ t\//.test(pair));
        same((await page.evaluate(pairsOfMap)).filter((pair) => /^t\/\S+ t\//.test(pair)), pairs, `the matrix of "${verdict}"`);

        await go(`view=map&namespace=t&as=map&verdict=${verdict}`);
        same((await page.evaluate(pairsOfMap)).filter((pair) => /^t\/\S+ t\//.test(pair)), pairs, `the arrows of "${verdict}"`);
      }
    }
    assert.ok(splitCells > 0, "no directory had a cell whose families differ");
    await look("map");
  },

  async "the editor shows a comparison only beside its draft, keeps the draft, and judges it as a file"() {
    await page.goto(`${editor}#view=policies`);
    await click("td a", "t/db");
    const yaml = await find("textarea").inputValue();
    await click("button", "my edit");
    await see(".diff", "nothing differs");

    const draft = yaml.replace("  namespace: t\n", "");
    await find("textarea").fill(draft);
    await find(".diff p").waitFor({ state: "detached" });
    await click("button", "my edit");
    await see(".diff .notice", "world -> t/db");
    await look("editor");

    await page.keyboard.press("Escape");
    await find("aside").waitFor({ state: "detached" });
    await page.reload();
    await click("td a", "t/db");
    assert.equal(await find("textarea").inputValue(), draft);
    await click("button", "Discard");
    await find("button", "Discard").waitFor({ state: "detached" });
    assert.equal(await find("textarea").inputValue(), yaml);
  },
};

// A failed step does not end the run, because hardly any needs the one before it.
for (const [name, step] of Object.entries(steps)) {
  console.log(name);
  await step().catch(async (e) => faults.push(`${name}: ${e.stack}\n${(await page.locator("body").innerText()).slice(0, 3000)}`));
}
await browser.close();
assert.ok(faults.length == 0, faults.join("\n\n"));
