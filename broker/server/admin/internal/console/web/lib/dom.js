/** @typedef {Node | string | number | false | null | undefined} Child */
/** @typedef {Child | Child[]} Content */

/**
 * Creates an element. Strings become text nodes, never markup.
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {string | Partial<HTMLElementTagNameMap[Tag]>} properties the class, or DOM properties
 * @param {Content[]} content
 * @returns {HTMLElementTagNameMap[Tag]}
 */
export function h(tag, properties = {}, ...content) {
  const element = document.createElement(tag);
  Object.assign(element, typeof properties === "string" ? { className: properties } : properties);
  fill(element, ...content);
  return element;
}

/**
 * Replaces an element's children.
 * @param {Element} element
 * @param {Content[]} content
 */
export function fill(element, ...content) {
  const children = content.flat().filter((child) => child || child === 0);
  element.replaceChildren(...children.map((child) => (child instanceof Node ? child : String(child))));
}

const iconPaths = {
  overview: "M4 4h7v9H4zM15 4h5v5h-5zM15 13h5v7h-5zM4 17h7v3H4z",
  nodes: "M4 4h16v6H4zM4 14h16v6H4zM8 7h.01M8 17h.01",
  topics: "M12 3l9 5-9 5-9-5zM3 12.5l9 5 9-5M3 17l9 5 9-5",
  groups: "M9 4a3.5 3.5 0 100 7 3.5 3.5 0 000-7M3 20c0-7 12-7 12 0M16 4c4 1 4 6 0 7M18 15q3 1 3 5",
  schemas: "M9 4C5 4 8 12 4 12c4 0 1 8 5 8M15 4c4 0 1 8 5 8-4 0-1 8-5 8",
  access: "M5 11h14v9H5zM8 11V8a4 4 0 018 0v3M12 15v1",
  transactions: "M4 8h16l-4-4M20 16H4l4 4",
  reassignments: "M3 7h4l8 10h6l-3 3M3 17h4l8-10h6l-3-3",
  clients: "M4 5h16v11H4zM8 20h8M12 16v4",
  links: "M9 7H7a5 5 0 000 10h2M15 7h2a5 5 0 010 10h-2M8 12h8",
  alerts: "M4 17h16l-2-4V9A6 6 0 006 9v4zM10 21h4",
  forecasts: "M3 18l6-7 4 4 8-9M16 6h5v5",
  events: "M12 3a9 9 0 100 18 9 9 0 000-18M12 7v5l3 2",
  check: "M12 3a9 9 0 100 18 9 9 0 000-18M8 12l3 3 5-6",
  chevron: "M9 6l6 6-6 6",
};

/** @typedef {keyof typeof iconPaths} IconName */

/** @param {IconName} name */
export function icon(name) {
  const namespace = "http://www.w3.org/2000/svg";
  const svg = document.createElementNS(namespace, "svg");
  svg.setAttribute("viewBox", "0 0 24 24");
  svg.ariaHidden = "true";
  svg.appendChild(document.createElementNS(namespace, "path")).setAttribute("d", iconPaths[name]);
  return svg;
}
