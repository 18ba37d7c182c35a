// A worker that places the map, because a large one takes seconds. Each pair is
// {source, destination, width, open}; the answer has a route for each, in the same order.
import dagre from "./lib/dagre.js";

// route returns the middle of an arrow's label and its path. The path joins the sides of the
// workloads, so that it passes behind no other one.
function route(g, from, to) {
  const { x, y, points } = g.edge(from, to);
  if (from == to) {
    const n = g.node(from);
    return { x, y, path: `M${n.x - 20} ${n.y + n.height / 2}V${y}h40V${n.y + n.height / 2}` };
  }
  const side = (n, p) => ({ x: n.x + (Math.sign(p.x - n.x) * n.width) / 2, y: n.y + 0.4 * n.height * Math.tanh((p.y - n.y) / 120) });
  const all = [side(g.node(from), points[1]), ...points.slice(1, -1), side(g.node(to), points.at(-2))];
  const bend = (a, b) => `C${(a.x + b.x) / 2} ${a.y} ${(a.x + b.x) / 2} ${b.y} ${b.x} ${b.y}`;
  return { x, y, path: all.map((p, i) => (i ? bend(all[i - 1], p) : `M${p.x} ${p.y}`)).join("") };
}

onmessage = ({ data: pairs }) => {
  const g = new dagre.graphlib.Graph({ compound: true });
  g.setGraph({ rankdir: "LR", ranksep: pairs.length > 12 ? 44 : 90, nodesep: 24, edgesep: 8, marginx: 16, marginy: 28, acyclicer: "greedy" });
  const add = ({ namespace, name }) => {
    const id = `workload ${namespace}/${name}`;
    g.setNode(id, { namespace, name, width: Math.max(84, 24 + 8 * name.length), height: 48 });
    if (namespace) g.setNode(`namespace ${namespace}`, { namespace }).setParent(id, `namespace ${namespace}`);
    return id;
  };
  const ends = pairs.map((p) => [add(p.source), add(p.destination)]);
  pairs.forEach((p, i) => g.setEdge(...ends[i], { width: p.width, height: 20, labelpos: "c", weight: p.open ? 4 : 1 }));
  dagre.layout(g);
  postMessage({ width: g.graph().width, height: g.graph().height, nodes: g.nodes().map((id) => g.node(id)), routes: ends.map((e) => route(g, ...e)) });
};
