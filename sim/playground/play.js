"use strict";

// The visitor's side of the playground. The simulator is in a worker: it lets time pass as
// far as it is asked to, and answers with the part of the timeline that came of it.

// NEVER makes a fault possible that does not strike on its own: once in 35 years.
const NEVER = 2 ** 40;

// FAULTS are what a visitor can do to a node, and for how long, in seconds.
const FAULTS = [
  { kind: "kill", name: "kill", lasts: 4, title: "kill -9: the process restarts after 4 s" },
  { kind: "power", name: "cut power", lasts: 4, title: "unsynced writes may be lost; power returns after 4 s" },
  { kind: "pause", name: "pause", lasts: 4, title: "freeze the process for 4 s" },
  { kind: "isolate", name: "isolate", lasts: 4, title: "partition this node from the others for 4 s, in one direction or both" },
  { kind: "disk-full", name: "fill disk", lasts: 4, title: "the disk is full for 4 s" },
  { kind: "bit-rot", name: "flip bit", title: "corrupt one bit on disk, detected on the next read; limited to one node" },
];

// BUGS are mutants of sim/mutants that can be watched, and what brings them out.
const BUGS = {
  S01: { title: "acknowledgement before fsync", hint: "Cut the power of a node." },
  R01: { title: "follower truncates to its own high watermark", hint: "Kill the leader." },
  R24: { title: "uncommitted records are visible", hint: "Isolate a follower." },
  T05: { title: "rejected batch counts as stored", hint: "Fill the disk of the leader, and wait." },
};

// CLUSTER is what a run is like. sim/swarm says what each name means.
const CLUSTER = {
  duration_ms: 60000, nodes: 3, voters: 3, replication: 3, min_isr: 2, lag_ms: 1000, session_ms: 1000, rebalance_s: 300,
  producers: 1, idempotent: 1, readers: 1, sessions: 3, max_batch: 4, max_record: 300, think_us: 300000, net_us: 2000, disk_us: 2000,
  ...Object.fromEntries(FAULTS.map(({ kind }) => [`every_ms.${kind}`, NEVER])),
};

// SPEEDS are of simulated time to real time.
const SPEEDS = { "1/100": 0.01, "1/10": 0.1, "real time": 1, "4×": 4 };

// SHOWN is how many seconds of real time the picture goes back.
const SHOWN = 8;

const asked = new URLSearchParams(location.search);
const seed = asked.get("seed") ?? "1";
const bug = asked.get("bug") in BUGS ? asked.get("bug") : "";

// begin begins another run. Which one it is can be seen in the page's address.
function begin(seed, bug) {
  location.search = new URLSearchParams({ seed, bug });
}

class Play {
  constructor(worker) {
    this.worker = worker;
    this.timeline = new Timeline();
    this.page = new Page(document.querySelector("main"), this.timeline);
    this.speed = 1;
    this.runs = true;
    this.waits = true; // for the simulator
    this.faults = []; // to strike next
    this.happened = []; // lines, the newest first
    this.last = 0; // when time passed last
    worker.onmessage = ({ data }) => this.hear(JSON.parse(data));
    worker.onerror = (e) => this.say(`simulator failed: ${e.message}`);
    this.offer();
    requestAnimationFrame((now) => this.pass(now));
  }

  say(text) {
    document.getElementById("state").textContent = text;
  }

  // offer makes what there is to click.
  offer() {
    const speeds = Object.entries(SPEEDS).map(([name, speed]) => {
      const b = element("button", { ariaPressed: speed === this.speed }, name);
      b.onclick = () => {
        this.speed = speed;
        for (const other of speeds) other.ariaPressed = other === b;
        this.run(true);
      };
      return b;
    });
    this.hold = element("button", { className: "strong", onclick: () => this.run(!this.runs) }, "stop time");
    this.finish = element("button", { title: "finish the one-minute run, heal the cluster and check the client history" }, "finish and check");
    this.finish.onclick = () => {
      this.speed = 30;
      this.run(true);
      this.say("checking…");
    };
    const broker = element("select", { title: "run a build of pawl with a known bug" }, element("option", { value: "" }, bug ? "no bug" : "inject a bug…"), ...Object.entries(BUGS).map(([id, { title }]) => element("option", { value: id }, title)));
    broker.value = bug;
    broker.onchange = () => begin(seed, broker.value);
    if (bug) document.getElementById("hint").textContent = `Injected bug: ${BUGS[bug].title}. ${BUGS[bug].hint}`;
    document.getElementById("time").append(broker, this.hold, element("span", { className: "speeds" }, ...speeds), this.finish);
    this.nodes = [1, 2, 3].map((node) => {
      const state = element("span");
      const buttons = FAULTS.map(({ kind, name, title, lasts = 0 }) => {
        const strike = () => {
          this.faults.push({ kind, on: node, for: lasts * 1e9 });
          if (kind === "bit-rot") this.rotten = node;
          this.run(true);
        };
        return element("button", { title, onclick: strike, disabled: true }, name);
      });
      const card = element("section", { className: "node" }, element("b", {}, `n${node}`), state, element("div", {}, ...buttons));
      return { card, state, buttons };
    });
    document.getElementById("nodes").append(...this.nodes.map((n) => n.card));
    // Who looks around wants time to stand still.
    this.page.canvas.addEventListener("wheel", () => this.run(false));
    for (const place of [this.page.canvas, this.page.aside]) place.addEventListener("pointerdown", () => this.run(false));
  }

  run(on) {
    this.runs = on && !this.timeline.verdict;
    this.hold.textContent = this.runs ? "stop time" : "resume";
  }

  // pass lets as much time pass as has in the real world, for every picture.
  pass(now) {
    if (this.timeline.verdict) return;
    if (this.runs && !this.waits) {
      const real = Math.min(now - this.last, 100); // or it would leap after a rest
      this.last = now;
      this.ask({ until: Math.round(this.timeline.end + real * 1e6 * this.speed), faults: this.faults.splice(0) });
    }
    requestAnimationFrame((next) => this.pass(next));
  }

  ask(wish) {
    this.waits = true;
    this.worker.postMessage(JSON.stringify(wish));
  }

  // hear takes what the simulator says.
  hear({ timeline, story, plan, hash }) {
    const { page, timeline: whole } = this;
    const first = whole.hosts.length === 0;
    page.add(timeline);
    this.waits = false;
    if (first) {
      page.show(whole.partitions.indexOf("log-0"));
      page.choose(null);
      this.say("no violation so far.");
    }
    this.stand();
    if (plan) {
      this.over(story, plan, hash);
      return;
    }
    this.tell(timeline);
    const span = SHOWN * 1e9 * this.speed;
    if (this.runs) page.picture.go(whole.end - span, whole.end + span * 0.02);
  }

  // tell keeps beside the picture what a visitor wants to know of.
  tell({ lives, metadata, faults }) {
    const { timeline, page } = this;
    const lines = [
      ...(lives ?? []).filter((x) => x.state !== "recovering").map((x) => [x.at, `${timeline.hosts[x.node]}: ${x.text || x.state}`]),
      ...(metadata ?? []).filter((x) => x.partition === page.picture.partition).map((x) => [x.at, timeline.says(x)]),
      ...(faults ?? []).filter((x) => !["kill", "power", "pause"].includes(x.name)).map((x) => [x.at, x.hosts?.length === 1 ? `${timeline.hosts[x.hosts[0]]}: ${x.text}` : x.text]),
    ].sort(([a], [b]) => b - a);
    if (lines.length === 0) return;
    this.happened.unshift(...lines.map(([at, text]) => ({ at, text })));
    this.happened.splice(14);
    page.tell([{ title: "Events", lines: this.happened }]);
  }

  // stand says how each node is.
  stand() {
    const { timeline, page } = this;
    const { partition } = page.picture;
    const leader = timeline.metadata.last(partition)?.leader;
    const controller = timeline.metadata.last(METADATA)?.leader;
    this.nodes.forEach(({ card, state, buttons }, i) => {
      const is = timeline.lives.last(i)?.state ?? "down";
      const r = timeline.replicas.last(replicaKey(i, partition));
      const does = [leader === i ? `leader of ${timeline.partitions[partition]}` : "follower", controller === i && "controller"].filter(Boolean).join(", ");
      state.textContent = is === "serving" ? `${does} · ${r?.highWatermark ?? 0} records committed` : is;
      card.className = `node ${is === "serving" ? "" : "down"} ${leader === i ? "leads" : ""}`;
      buttons.forEach((b, f) => {
        b.disabled = Boolean(timeline.verdict) || (FAULTS[f].kind === "bit-rot" && (this.rotten ?? i + 1) !== i + 1);
      });
    });
  }

  // over shows what came of the run, and how to have it again.
  over(story, plan, hash) {
    const { page, timeline } = this;
    const v = timeline.verdict;
    const name = `pawl-${seed}.plan`;
    const copy = element("button", { className: "strong" }, "copy plan");
    copy.onclick = async () => {
      await navigator.clipboard.writeText(plan);
      copy.textContent = "copied";
    };
    const save = element("a", { href: URL.createObjectURL(new Blob([plan])), download: name }, `save as ${name}`);
    const program = bug ? `pawlsim zoo --id ${bug} --overlay /tmp && go run -overlay /tmp/${bug}.json ./cmd/pawlsim` : "pawlsim";
    const again = element("code", {}, `${program} replay --bundle ${name} --trace '' --hash ${hash}`);
    const end = document.getElementById("end");
    const title = element("b", { className: v.check ? "red" : "" }, v.check ? `Invariant violated: ${v.check}` : "Passed: no acknowledged record was lost, moved or changed");
    end.replaceChildren(title, element("p", {}, v.text ?? ""), copy, save, again);
    end.hidden = false;
    this.run(false);
    this.hold.textContent = "next seed";
    this.hold.onclick = () => begin(Number(seed) + 1, bug);
    this.finish.disabled = true;
    this.say(v.check ? "violation found." : "no violation.");
    page.tell(story);
    page.begin();
  }
}

const worker = new Worker("worker.js");
window.play = new Play(worker);
worker.postMessage({ program: `${bug || "pawl"}.wasm.packed`, plan: `pawlsim plan 1\nseed ${seed}\nconfig ${Object.entries(CLUSTER).map((x) => x.join("=")).join(" ")}\n` });
