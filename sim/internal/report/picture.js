"use strict";

// Picture draws on a canvas what a timeline has between two times: faults, a line for each
// host with the messages between them, the logs of one partition, and disks. Whoever has
// it sets the fields below and calls draw.
class Picture {
  constructor(canvas, timeline) {
    this.canvas = canvas;
    this.timeline = timeline;
    this.from = 0; // the times at the left and right edges
    this.until = 1e9;
    this.partition = METADATA; // whose leader and logs are shown
    this.all = false; // what is on other partitions is shown too
    this.families = new Set(FAMILIES); // whose messages are shown
    this.past = null; // what is strong; the rest is faded. Nothing is if this is null
    this.chosen = null; // one thing
    this.pointer = null; // a time at which it is said how things stand
    this.scroll = 0; // how much of the top is out of sight
    this.made = new Map(); // lanes
    this.grows = false; // the canvas takes the height of the lanes
    this.gutterWidth = 0; // of the lanes' names at the left
  }

  // draw draws everything anew, once the browser is ready for it.
  draw() {
    this.waiting ??= requestAnimationFrame(() => {
      this.waiting = undefined;
      this.paint();
    });
  }

  paint() {
    const { canvas } = this;
    const scale = window.devicePixelRatio || 1;
    const g = canvas.getContext("2d");
    const needed = this.place(this.grows ? innerHeight - canvas.offsetTop : canvas.clientHeight);
    if (this.grows) canvas.style.height = `${Math.ceil(needed)}px`;
    const [width, height] = [canvas.clientWidth, canvas.clientHeight];
    this.fitGutter(g, width);
    if (canvas.width !== Math.round(width * scale) || canvas.height !== Math.round(height * scale)) {
      canvas.width = Math.round(width * scale);
      canvas.height = Math.round(height * scale);
    }
    g.setTransform(scale, 0, 0, scale, 0, 0);
    this.render(new Frame(this, g, width, height));
  }

  // fitGutter makes room for every lane's name and, on a wide canvas, for its state at the pointer.
  fitGutter(g, width) {
    const ruler = new Labels(g);
    const names = this.lanes.map((lane) => ruler.width(lane.label({ timeline: this.timeline, picture: this }, null)[0]));
    this.gutterWidth = Math.ceil(Math.max(width < 600 ? 0 : 140, Math.max(...names) + 24));
  }

  // svg is the picture as it is, for a paper.
  svg() {
    const [width, height] = [this.canvas.clientWidth, this.canvas.clientHeight];
    const sketch = new Sketch(width, height, this.canvas.getContext("2d"));
    this.render(new Frame(this, sketch, width, height));
    return String(sketch);
  }

  // place gives every lane its place from top to bottom, stretching some to fill a height. It returns the
  // height that they take.
  place(height) {
    const { timeline } = this;
    const hosts = timeline.hosts.map((_, i) => i);
    const nodes = hosts.filter((i) => i < timeline.nodes);
    const clients = hosts.filter((i) => i >= timeline.nodes);
    const detail = this.shown().length === 1;
    const replicas = detail ? nodes.filter((i) => timeline.replicas.last(replicaKey(i, this.partition))) : [];
    const partition = timeline.partitions[this.partition];
    const faults = [...new Set(timeline.faults.all.map((fault) => fault.name))].sort();
    // Each group has a title, in a long and a short wording.
    const groups = [
      [["Injected faults"], faults.map((name) => this.lane(`fault ${name}`, () => new FaultLane(name)))],
      [[`Leader and in-sync replicas (ISR) of ${partition}`, partition], detail ? [this.lane("metadata", () => new MetadataLane())] : []],
      [["Client machines and their operations", "Clients"], clients.map((i) => this.lane(`client ${i}`, () => new ClientLane(i)))],
      [["Nodes and their roles", "Nodes"], nodes.map((i) => this.lane(`node ${i}`, () => new NodeLane(i)))],
      [[`Offsets in each replica of ${partition}`, "Logs"], replicas.map((i) => this.lane(`log ${i}`, () => new LogLane(i)))],
      [["Bytes on each node's disks", "Disks"], nodes.map((i) => this.lane(`disk ${i}`, () => new DiskLane(i)))],
    ];
    this.lanes = [];
    this.titles = [];
    const all = groups.flatMap(([, lanes]) => lanes);
    for (const lane of all) lane.measure(this);
    const spare = height - AXIS - 8 - 22 * groups.length - all.reduce((sum, lane) => sum + lane.height, 0);
    const elastic = all.filter((lane) => lane.stretch);
    for (const lane of elastic) lane.stretch(Math.max(this.grows && timeline.verdict?.check ? 16 : 0, Math.min(130, spare / elastic.length)));
    let y = AXIS;
    for (const [title, lanes] of groups) {
      if (lanes.length === 0) continue;
      this.titles.push([title, y + 17]);
      y += 22;
      for (const lane of lanes) {
        lane.y = y;
        y += lane.height;
        this.lanes.push(lane);
      }
    }
    this.scroll = this.grows ? 0 : Math.max(0, Math.min(this.scroll, y + 8 - height));
    for (const lane of this.lanes) lane.y -= this.scroll;
    for (const title of this.titles) title[1] -= this.scroll;
    return y + 8;
  }

  // lane keeps a lane from one time to the next.
  lane(name, make) {
    if (!this.made.has(name)) this.made.set(name, make());
    return this.made.get(name);
  }

  // shown are the partitions of which it is shown who leads.
  shown() {
    return this.all ? this.timeline.partitions.map((_, i) => i) : [this.partition];
  }

  // shows says whether a message, a job or an operation is to be seen.
  shows(thing) {
    if (this.past?.has(thing) || thing === this.chosen) return true;
    if (thing.type === "message" && !this.families.has(family(this.timeline, thing))) return false;
    if (this.all) return true;
    return thing.type === "operation" ? thing.partition === this.partition : Boolean(thing.partitions?.includes(this.partition));
  }

  render(f) {
    f.fill(f.colours.paper, 1, 0, 0, f.right, f.height);
    this.struck(f);
    this.ticks(f);
    this.messages(f);
    for (const lane of this.lanes) {
      if (lane.y + lane.height > AXIS && lane.y < f.height) lane.draw(f);
    }
    this.names(f);
    this.order(f);
    this.marks(f);
    this.gutter(f);
    this.axis(f);
    f.labels.draw();
  }

  // struck draws behind every node when a fault has it.
  struck(f) {
    f.timeline.faults.visible(f.from, f.until, (fault) => {
      const x = f.x(fault.at);
      for (const lane of this.lanes) {
        if (lane.thick && targets(fault).includes(lane.host)) f.fill(f.colours.struck, 1, x, lane.y, Math.max(2, f.x(fault.until) - x), lane.height);
      }
    });
  }

  // ticks draws a faint line at every round time.
  ticks(f) {
    for (let at = Math.ceil(f.from / f.step) * f.step; at <= f.until; at += f.step) f.fill(f.colours.line, 1, f.x(at), AXIS, 1, f.height);
  }

  axis(f) {
    f.fill(f.colours.paper, 1, 0, 0, f.right, AXIS - 4);
    const flagLeft = this.verdict(f);
    this.phases(f, flagLeft);
    f.fill(f.colours.ink, 0.3, f.left, AXIS - 4, f.right - f.left, 1);
    const within = { left: 0, right: f.right, top: 0, bottom: AXIS };
    for (let at = Math.ceil(f.from / f.step) * f.step; at <= f.until; at += f.step) {
      f.labels.add({ texts: [time(at, f.step)], places: [[f.x(at), AXIS - 9]], anchor: 0.5, colour: f.colours.faint, within, essential: true });
    }
  }

  // phases draws the phases of a finished run above the times, to the left of right.
  phases(f, right) {
    const { run, end } = this.timeline;
    if (!run?.loadStart) return;
    const phases = [
      [0, run.loadStart, ["set-up"]],
      [run.loadStart, run.loadEnd, ["clients and faults", "load"]],
      [run.loadEnd, end, ["recovery and final checks", "checks"]],
    ];
    for (const [from, until, texts] of phases) {
      const within = { left: Math.max(f.x(from), f.left), right: Math.min(f.x(until), right) - 2, top: 0, bottom: AXIS };
      if (within.right <= within.left) continue;
      f.fill(f.colours.line, 1, within.left, 4, within.right - within.left, 17);
      f.labels.add({ texts, places: [[within.left + 5, 16]], colour: f.colours.ink, within });
    }
  }

  gutter(f) {
    f.fill(f.colours.paper, 1, 0, 0, f.left - 1, f.height);
    for (const [title, y] of this.titles) f.text(title, 14, y, f.right, f.colours.faint, { essential: true, background: f.colours.paper });
    for (const lane of this.lanes) {
      const middle = lane.y + lane.height / 2 + 4;
      const [name, state] = lane.label(f, this.pointer);
      f.text(name, 14, middle, f.left - 16, f.colours.ink, { essential: true });
      f.text(state, 14, middle, f.left - 16, f.colours.faint, { places: [[f.left - 8, middle]], anchor: 1 });
    }
  }

  // messages draws lines from the host that sent to the one that was to get it.
  messages(f) {
    const hosts = new Map(this.lanes.filter((l) => l.line !== undefined).map((l) => [l.host, l]));
    this.lines = [];
    const last = new Map();
    const styles = new Map();
    this.timeline.messages.visible(f.from, f.until, (m) => {
      if (!this.shows(m)) return;
      const colour = family(this.timeline, m);
      const strength = f.strength(m);
      const style = PLACES[colour] * 4 + (m.fate === "late" ? 2 : 0) + (strength < 1 ? 0 : 1);
      const x1 = f.x(m.at);
      const x2 = f.x(m.until ?? Infinity);
      // What would be drawn on top of the same is left out.
      const way = (style * 64 + m.from) * 64 + m.to;
      const place = x1 * 65536 + x2;
      if (last.get(way) === place) return;
      last.set(way, place);
      const [from, to] = [hosts.get(m.from), hosts.get(m.to)];
      const line = { m, x1, y1: from.edge(to), x2, y2: to.edge(from), strength, colour };
      if (m.fate === "lost") {
        line.x2 = Math.min(x2, x1 + 16); // it ends soon, half way
        line.y2 = (line.y1 + line.y2) / 2;
      }
      this.lines.push(line);
      if (styles.has(style)) styles.get(style).push(line);
      else styles.set(style, [line]);
    });
    const faded = ([style]) => style % 2;
    for (const [, lines] of [...styles].sort((a, b) => faded(a) - faded(b))) this.strokes(f, lines);
  }

  // strokes draws lines of one style.
  strokes(f, lines) {
    const { g } = f;
    const { colour, strength, m } = lines[0];
    g.strokeStyle = g.fillStyle = f.colours[colour];
    g.globalAlpha = strength < 1 ? Math.max(0.04, Math.min(strength, 30 / this.lines.length)) : this.past ? 0.9 : Math.max(0.1, Math.min(0.9, 60 / this.lines.length));
    g.lineWidth = this.past && strength === 1 ? 1.4 : 1;
    g.setLineDash(m.fate === "late" ? [5, 3] : []);
    for (const l of lines) {
      if (Math.abs(l.x2 - l.x1) < 1) {
        g.fillRect(l.x1, Math.min(l.y1, l.y2), g.lineWidth, Math.abs(l.y2 - l.y1)); // much faster
        continue;
      }
      g.beginPath();
      g.moveTo(l.x1, l.y1);
      g.lineTo(l.x2, l.y2);
      g.stroke();
    }
    g.setLineDash([]);
    if (lines.length < 400) {
      for (const l of lines) {
        if (l.m.fate === "lost") this.cross(g, l);
        else if (l.m.until && Math.abs(l.x2 - l.x1) >= 1) this.head(g, l);
      }
    }
    g.globalAlpha = 1;
  }

  // head is that of an arrow.
  head(g, { x1, y1, x2, y2 }) {
    const length = Math.hypot(x2 - x1, y2 - y1);
    const [dx, dy] = [((x2 - x1) / length) * 7, ((y2 - y1) / length) * 7];
    g.beginPath();
    g.moveTo(x2, y2);
    g.lineTo(x2 - dx - dy * 0.35, y2 - dy + dx * 0.35);
    g.lineTo(x2 - dx + dy * 0.35, y2 - dy - dx * 0.35);
    g.fill();
  }

  cross(g, l) {
    g.beginPath();
    g.moveTo(l.x2 - 3, l.y2 - 3);
    g.lineTo(l.x2 + 3, l.y2 + 3);
    g.moveTo(l.x2 - 3, l.y2 + 3);
    g.lineTo(l.x2 + 3, l.y2 - 3);
    g.stroke();
  }

  // names writes beside lines what they are, if they are few, where there is room.
  names(f) {
    const lines = this.lines.filter((l) => l.strength === 1);
    if (lines.length > 120) return;
    const avoid = this.lanes.filter((l) => l.thick).map((l) => ({ left: 0, right: f.right, top: l.top, bottom: l.top + l.thick }));
    const within = { left: f.left, right: Math.min(f.right, f.x(Infinity)), top: AXIS, bottom: f.height };
    for (const l of lines) {
      const text = this.name(l.m);
      const width = f.labels.width(text);
      const places = [0.5, 0.3, 0.7].flatMap((part) => [5, -5 - width].map((beside) => [l.x1 + (l.x2 - l.x1) * part + beside, l.y1 + (l.y2 - l.y1) * part + 4]));
      f.labels.add({ texts: [text], places, colour: f.colours[l.colour], background: f.colours.paper, within, avoid });
    }
  }

  // order draws a line through the operations that were judged together with the one that
  // was chosen or accused, in the order in which the judge would have them take effect.
  order(f) {
    const { timeline, chosen } = this;
    const o = chosen?.type === "verdict" ? timeline.operations.all[chosen.operations?.[0]] : chosen;
    if (!o?.order) return;
    const lanes = new Map(this.lanes.filter((l) => l instanceof ClientLane).map((l) => [l.host, l]));
    const { g } = f;
    g.beginPath();
    for (const [i, { host, point, row }] of timeline.order(o.order).entries()) {
      const [x, y] = [f.x(point), lanes.get(host).top({ row }) + 3];
      f.fill(f.colours.leader, 1, x - 1.5, y - 4, 3, 8);
      if (i === 0) g.moveTo(x, y);
      else g.lineTo(x, y);
    }
    g.strokeStyle = f.colours.leader;
    g.lineWidth = 0.7;
    g.stroke();
  }

  // verdict draws a flag with what went wrong, and a mark where. It returns the left edge of the flag, or
  // the right edge of the frame if there is none.
  verdict(f) {
    const v = this.timeline.verdict;
    if (!v?.check || v.at < f.from || v.at > f.until) return f.right;
    const x = f.x(v.at);
    const label = [`Violated: ${v.check}`].find((text) => f.labels.width(text) + 14 < f.right) ?? "Violation";
    const width = f.labels.width(label) + 14;
    const left = Math.max(0, Math.min(x - 1, f.right - width));
    f.fill(f.colours.bad, 1, x - 1, AXIS - 4, 2, f.height);
    f.fill(f.colours.bad, 1, left, 4, width, 17);
    f.labels.add({ texts: [label], places: [[left + 7, 16]], colour: f.colours.paper, within: { left, right: f.right, top: 0, bottom: AXIS }, essential: true });
    for (const lane of this.lanes) {
      if (lane.thick && v.hosts?.includes(lane.host)) f.fill(f.colours.bad, 1, x - 6, lane.y + lane.line - 6, 12, 12);
    }
    return left;
  }

  // name is what a message is, and what it says of the partition if that is short.
  name(m) {
    if (m.kind === "QuorumMessages") return m.text.split(" ")[0];
    const says = (m.text ?? "").split(", ").find((part) => part.startsWith(this.timeline.partitions[this.partition]));
    const rest = says?.slice(this.timeline.partitions[this.partition].length) ?? "";
    if (m.answers) return rest.length > 1 && rest.length < 40 ? rest.trim() : `${m.kind} response`;
    return rest.length < 24 ? m.kind + rest : m.kind;
  }

  // marks draws the times of what was chosen, and of what is looked at.
  marks(f) {
    const c = this.chosen;
    if (c?.at !== undefined && c.type !== "verdict") f.fill(f.colours.ink, 0.6, f.x(c.at), AXIS, 1, f.height);
    if (this.pointer !== null) f.fill(f.colours.ink, 0.25, f.x(this.pointer), AXIS, 1, f.height);
  }

  // offsets are those at the bottom and the top of the partition's logs.
  offsets(f) {
    if (f.offsets) return f.offsets;
    let [low, high] = [Infinity, 0];
    for (let node = 0; node < this.timeline.nodes; node++) {
      this.timeline.replicas.visible(replicaKey(node, this.partition), f.from, f.until, (r) => {
        low = Math.min(low, r.highWatermark ?? 0);
        high = Math.max(high, r.logEnd);
      });
    }
    low = Math.min(low, high);
    f.offsets = [low - Math.max(1, (high - low) * 0.15), Math.max(high, low + 1)];
    return f.offsets;
  }

  // jobs are those of a node that are to be seen.
  jobs(f, node) {
    if (!f.jobs) {
      f.jobs = this.timeline.hosts.map(() => []);
      this.timeline.jobs.visible(f.from, f.until, (job) => {
        if (this.shows(job)) f.jobs[job.node].push(job);
      });
    }
    return f.jobs[node];
  }

  // bytes are the most that are durable, and that are pending, on any disk.
  bytes(f) {
    if (f.bytes) return f.bytes;
    f.bytes = [1, 1];
    for (let node = 0; node < this.timeline.nodes; node++) {
      this.timeline.disks.visible(node, f.from, f.until, (d) => {
        f.bytes = [Math.max(f.bytes[0], d.durable), Math.max(f.bytes[1], d.pending)];
      });
    }
    return f.bytes;
  }

  // time is the time at a place.
  time(x) {
    return new Frame(this, null, this.canvas.clientWidth, this.canvas.clientHeight).time(x);
  }

  // hit is what is at a place.
  hit(x, y) {
    const f = new Frame(this, null, this.canvas.clientWidth, this.canvas.clientHeight);
    if (x < f.left || y < AXIS) return undefined;
    let found;
    let nearest = 5;
    for (const l of this.lines ?? []) {
      const d = distance(x, y, l);
      if (d < nearest) [nearest, found] = [d, l.m];
    }
    if (found) return found;
    const lane = this.lanes.find((l) => y >= l.y && y < l.y + l.height);
    return lane?.hit(f, x, y);
  }

  // zoom shows less or more around a place.
  zoom(factor, x = this.canvas.clientWidth / 2) {
    const f = new Frame(this, null, this.canvas.clientWidth, this.canvas.clientHeight);
    const at = f.time(Math.max(x, f.left));
    this.go(at - (at - this.from) * factor, at + (this.until - at) * factor);
  }

  // pan moves along by pixels.
  pan(dx) {
    const by = (dx * (this.until - this.from)) / (this.canvas.clientWidth - this.gutterWidth);
    this.go(this.from + by, this.until + by);
  }

  // go shows what is between two times, within the timeline.
  go(from, until) {
    const room = Math.max(this.timeline.end, 1000);
    const span = Math.min(Math.max(until - from, 2000), room * 1.04);
    from = Math.max(-room * 0.01, Math.min(from, room * 1.03 - span));
    [this.from, this.until] = [from, from + span];
    this.draw();
  }
}
