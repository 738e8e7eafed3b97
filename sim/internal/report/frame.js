"use strict";

// FAMILIES are the kinds of messages that are shown and hidden together.
const FAMILIES = ["replication", "clients", "groups", "metadata"];

// AXIS is the height of what is above the lanes: the violation's name or the phases, and the times.
const AXIS = 44;

// Frame is one drawing: its times, its colours, and how they come onto the canvas.
class Frame {
  constructor(picture, g, width, height) {
    Object.assign(this, { picture, g, height, timeline: picture.timeline, from: picture.from });
    this.left = picture.gutterWidth;
    this.right = width;
    this.scale = (this.right - this.left) / (picture.until - picture.from);
    this.step = round(80 / this.scale);
    this.colours = g && colours(picture.canvas);
    this.until = Math.min(picture.until, picture.timeline.end);
    this.pixels = window.devicePixelRatio || 1; // to one of CSS
    this.labels = g && new Labels(g);
  }

  // x is where a time is; nothing is after the timeline's end. What touches must do so on the
  // border of a pixel.
  x(at) {
    const x = this.left + (Math.min(at, this.timeline.end) - this.from) * this.scale;
    return Math.round(x * this.pixels) / this.pixels;
  }

  time(x) {
    return this.from + (x - this.left) / this.scale;
  }

  // strength is 1 for what is strong, and less for what is faded.
  strength(thing) {
    const { past, chosen } = this.picture;
    const strong = !past || past.has(thing) || thing === chosen || thing.messages?.some((m) => past.has(this.timeline.messages.all[m]));
    return strong ? 1 : 0.16;
  }

  fill(colour, strength, x, y, width, height) {
    this.g.globalAlpha = strength;
    this.g.fillStyle = colour;
    this.g.fillRect(x, y, width, height);
    this.g.globalAlpha = 1;
  }

  box(colour, strength, x, y, width, height) {
    this.g.globalAlpha = strength;
    this.g.strokeStyle = colour;
    this.g.lineWidth = 1.2;
    this.g.strokeRect(x + 0.6, y + 0.6, Math.max(0.1, width - 1.2), height - 1.2);
    this.g.globalAlpha = 1;
  }

  hatch(x, y, width, height) {
    const { g } = this;
    g.beginPath();
    for (let at = x - (x % 6); at < x + width; at += 6) {
      const from = Math.max(at, x);
      const to = Math.min(at + 6, x + width);
      g.moveTo(from, y + height - ((from - at) / 6) * height);
      g.lineTo(to, y + height - ((to - at) / 6) * height);
    }
    g.strokeStyle = this.colours.paper;
    g.lineWidth = 1.5;
    g.stroke();
  }

  // text asks for a label in the lanes, within room pixels to the right of x. texts is one wording, or several
  // from the longest to the shortest. options override the fields of the Label.
  text(texts, x, y, room, colour = this.colours.ink, options = {}) {
    if (room < 10) return;
    const within = { left: x, right: Math.min(x + room, this.right), top: AXIS, bottom: this.height };
    this.labels.add({ texts: [texts].flat(), places: [[x, y]], colour, within, ...options });
  }
}

// COLOURS are what a style sheet has to have for a picture, as --paper and so on, beside
// one for each family.
const COLOURS = ["paper", "ink", "faint", "line", "leader", "follower", "durable", "pending", "fault", "struck", "bad", "ok", ...FAMILIES];

const PLACES = Object.fromEntries(COLOURS.map((name, i) => [name, i]));

// Once it is known that they are colours, the browser says what they come to.
for (const name of COLOURS) CSS.registerProperty({ name: `--${name}`, syntax: "<color>", inherits: true, initialValue: "black" });

function colours(canvas) {
  const style = getComputedStyle(canvas);
  return Object.fromEntries(COLOURS.map((name) => [name, style.getPropertyValue(`--${name}`)]));
}

// family is whose messages a message is one of.
function family(timeline, m) {
  if (!m.family) {
    if (m.from < timeline.nodes && m.to < timeline.nodes) m.family = m.kind === "Fetch" || m.kind === "Progress" ? "replication" : "metadata";
    else m.family = /Group|Offset(Commit|Fetch|Delete)|FindCoordinator/.test(m.kind) ? "groups" : "clients";
  }
  return m.family;
}

// distance is how far a place is from a line, in pixels.
function distance(x, y, { x1, y1, x2, y2 }) {
  const [dx, dy] = [x2 - x1, y2 - y1];
  const t = Math.max(0, Math.min(1, ((x - x1) * dx + (y - y1) * dy) / (dx * dx + dy * dy || 1)));
  return Math.hypot(x - x1 - t * dx, y - y1 - t * dy);
}

// round is the first of 1, 2, 5, 10 and so on that is not less than a number.
function round(n) {
  const power = 10 ** Math.floor(Math.log10(n));
  return [1, 2, 5, 10].find((m) => m * power >= n) * power;
}

// time is a time in seconds, as exact as steps need it.
function time(at, step = 1000) {
  return `${(at / 1e9).toFixed(Math.max(0, Math.ceil(9 - Math.log10(step) - 1e-9)))} s`;
}
