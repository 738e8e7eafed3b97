"use strict";

// Sketch takes the place of a canvas's context and draws an SVG: as much of a context as a
// Picture needs. ruler is a context that measures texts.
class Sketch {
  constructor(width, height, ruler) {
    Object.assign(this, { width, height, ruler, parts: [], path: "", dash: [], globalAlpha: 1, lineWidth: 1 });
  }

  measureText(text) {
    return this.ruler.measureText(text);
  }

  setLineDash(dash) {
    this.dash = dash;
  }

  beginPath() {
    this.path = "";
  }

  moveTo(x, y) {
    this.path += `M${short(x)} ${short(y)}`;
  }

  lineTo(x, y) {
    this.path += `L${short(x)} ${short(y)}`;
  }

  stroke() {
    this.add("path", { d: this.path, fill: "none", ...this.pen() });
  }

  fill() {
    this.add("path", { d: this.path, fill: this.fillStyle, opacity: this.globalAlpha });
  }

  strokeRect(x, y, width, height) {
    this.add("rect", { x, y, width, height, fill: "none", ...this.pen() });
  }

  fillRect(x, y, width, height) {
    if (width > 0 && height > 0) this.add("rect", { x, y, width, height, fill: this.fillStyle, opacity: this.globalAlpha });
  }

  fillText(text, x, y) {
    this.add("text", { x, y, fill: this.fillStyle, style: `font: ${this.font}` }, text.replace(/[<&]/g, (c) => `&#${c.charCodeAt(0)};`));
  }

  pen() {
    return { stroke: this.strokeStyle, "stroke-width": this.lineWidth, "stroke-dasharray": this.dash.join(" "), opacity: this.globalAlpha };
  }

  add(name, attributes, content = "") {
    const list = Object.entries(attributes).filter(([key, value]) => value !== "" && !(key === "opacity" && value === 1));
    this.parts.push(`<${name} ${list.map(([key, value]) => `${key}="${typeof value === "number" ? short(value) : value}"`).join(" ")}>${content}</${name}>`);
  }

  toString() {
    const { width, height } = this;
    return `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="${height}" viewBox="0 0 ${width} ${height}">\n${this.parts.join("\n")}\n</svg>\n`;
  }
}

// short is a number as exact as a picture needs it.
function short(n) {
  return Math.round(n * 100) / 100;
}
