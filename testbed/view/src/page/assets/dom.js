// Helpers that build elements and format numbers. Strings are inserted as text nodes, never as markup.

function fill(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === 'function') element.addEventListener(name, value);
    else if (value !== false && value != null) element.setAttribute(name, value);
  }
  for (const child of children.flat(Infinity)) if (child || child === 0) element.append(child);
  return element;
}

const el = (tag, attributes = {}, ...children) => fill(document.createElement(tag), attributes, children);
const svg = (tag, attributes = {}, ...children) =>
  fill(document.createElementNS('http://www.w3.org/2000/svg', tag), attributes, children);

// Renders a sentence. Text between backticks becomes a `code` element.
const spans = (parts, plain) => parts.flatMap((part, place) => (place % 2 ? el('code', {}, part) : plain(part)));
const prose = (text) => spans(text.split(/`` (.*?) ``/), (part) => spans(part.split('`'), (words) => words));

const section = (title, ...children) => el('section', {}, el('h2', {}, title), children);

// Each row is an array of cells or a `tr` element. The scrolling box is focusable, so that a keyboard can scroll it.
function table(name, head, rows) {
  const cell = (content) => el('td', { class: (content.textContent ?? String(content)).length < 40 ? 'short' : 'long' }, content);
  const row = (cells) => (Array.isArray(cells) ? el('tr', {}, cells.map(cell)) : cells);
  return el('div', { class: 'scroll', tabindex: 0, role: 'group', 'aria-label': name },
    el('table', {},
      el('thead', {}, el('tr', {}, head.map((text) => el('th', { scope: 'col' }, text)))),
      el('tbody', {}, rows.map(row))));
}

// The number of colours in `page.css` that curves and terms use: `--c0` to `--c6`.
const COLOURS = 7;
const colour = (place) => `c${place % COLOURS}`;

const clamp = (value, least, most) => Math.min(Math.max(value, least), most);
const range = (from, to) => Array.from({ length: Math.max(to - from, 0) }, (_, place) => from + place);

// Rounds to three significant digits, but keeps every digit before the decimal point. Separates the thousands.
function number(value) {
  if (value == null) return '–';
  const rounded = Math.abs(value) >= 100 ? Math.round(value) : Number(value.toPrecision(3));
  return String(rounded).replace(/^-?\d+/, (whole) => whole.replace(/\B(?=(\d{3})+$)/g, '\u202f')).replace('-', '−');
}

// Rounds up to 1, 2 or 5 times a power of ten.
function roundUp(value) {
  const power = 10 ** Math.floor(Math.log10(value));
  return power * [1, 2, 5, 10].find((factor) => factor * power >= value);
}

// Counts the elements of `sorted` that are at most `value`, by binary search.
function countUpTo(sorted, value) {
  let [low, high] = [0, sorted.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (sorted[middle] <= value) low = middle + 1;
    else high = middle;
  }
  return low;
}
