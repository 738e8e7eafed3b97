"use strict";
/* exported Labels */

/**
 * @typedef {Pick<CanvasRenderingContext2D, "font" | "fillStyle" | "globalAlpha" | "measureText" | "fillText" | "fillRect">} Surface
 * @typedef {{left: number, top: number, right: number, bottom: number}} Box
 *
 * @typedef {object} Label
 * @property {string[]} texts wordings, the preferred one first
 * @property {[number, number][]} places positions of the anchor on the baseline, the preferred one first
 * @property {string} colour
 * @property {Box} within the label must lie in this box
 * @property {number} [anchor] the position of the anchor in the text: 0 at its left (the default), 1 at its right
 * @property {number} [size] in pixels
 * @property {string} [background] a colour to draw behind the text
 * @property {boolean} [essential] is placed before the labels that are not
 * @property {Box[]} [avoid] the label must not touch these boxes
 */

// Labels collects the texts of one frame and draws them over everything else. A label is drawn whole, in the
// first wording and place that fit and touch no earlier label, or not at all.
class Labels {
  static SIZE = 11.5;
  static GAP = 4; // the least horizontal distance between two labels

  /** @param {Surface} surface */
  constructor(surface) {
    this.surface = surface;
    /** @type {Label[]} */
    this.requested = [];
    /** @type {Box[]} */
    this.taken = [];
    this.size = 0; // of the font that the surface has
  }

  /** @param {Label} label */
  add(label) {
    this.requested.push(label);
  }

  /** @type {(text: string, size?: number) => number} */
  width(text, size = Labels.SIZE) {
    if (size !== this.size) {
      this.size = size;
      this.surface.font = `${size}px system-ui, sans-serif`;
    }
    return this.surface.measureText(text).width;
  }

  draw() {
    for (const label of this.requested) if (label.essential) this.place(label);
    for (const label of this.requested) if (!label.essential) this.place(label);
  }

  /** @param {Label} label */
  place({ texts, places, colour, within, anchor = 0, size = Labels.SIZE, background, avoid = [] }) {
    const { surface } = this;
    for (const text of texts.filter(Boolean)) {
      const width = this.width(text, size);
      for (const [x, y] of places) {
        const left = x - anchor * width;
        const baseline = Math.round(y); // as the browser does
        const box = { left, right: left + width, top: baseline - size * 0.9, bottom: baseline + size * 0.28 };
        const inside = box.left >= within.left && box.right <= within.right && box.top >= within.top && box.bottom <= within.bottom;
        const touches = (/** @type {Box} */ other) =>
          box.left < other.right + Labels.GAP && other.left < box.right + Labels.GAP && box.top < other.bottom && other.top < box.bottom;
        if (!inside || this.taken.some(touches) || avoid.some(touches)) continue;
        this.taken.push(box);
        if (background) {
          surface.globalAlpha = 0.9;
          surface.fillStyle = background;
          surface.fillRect(left - 2, box.top, width + 4, box.bottom - box.top);
          surface.globalAlpha = 1;
        }
        surface.fillStyle = colour;
        surface.fillText(text, left, baseline);
        return;
      }
    }
  }
}
