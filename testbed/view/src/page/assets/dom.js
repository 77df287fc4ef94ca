// Elements and numbers. Texts become text nodes here, and never markup.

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

// A sentence with what stands between backticks as code.
const prose = (text) => text.split('`').map((part, place) => (place % 2 ? el('code', {}, part) : part));

const section = (title, ...children) => el('section', {}, el('h2', {}, title), children);

// A row is a list of cells, or an element already. What scrolls must take the focus, for those without a mouse.
function table(name, head, rows) {
  const cell = (content) => el('td', { class: (content.textContent ?? String(content)).length < 40 ? 'short' : 'long' }, content);
  const row = (cells) => (Array.isArray(cells) ? el('tr', {}, cells.map(cell)) : cells);
  return el('div', { class: 'scroll', tabindex: 0, role: 'group', 'aria-label': name },
    el('table', {},
      el('thead', {}, el('tr', {}, head.map((text) => el('th', { scope: 'col' }, text)))),
      el('tbody', {}, rows.map(row))));
}

// The style has so many colours, `--c0` and on.
const COLOURS = 7;
const colour = (place) => `c${place % COLOURS}`;

const clamp = (value, least, most) => Math.min(Math.max(value, least), most);
const range = (from, to) => Array.from({ length: Math.max(to - from, 0) }, (_, place) => from + place);

// Three digits that count, and all before the point.
function number(value) {
  if (value == null) return '–';
  const rounded = Math.abs(value) >= 100 ? Math.round(value) : Number(value.toPrecision(3));
  return String(rounded).replace(/^-?\d+/, (whole) => whole.replace(/\B(?=(\d{3})+$)/g, '\u202f')).replace('-', '−');
}

// The first round number that is no less: 1, 2, 5, 10 and so on.
function roundUp(value) {
  const power = 10 ** Math.floor(Math.log10(value));
  return power * [1, 2, 5, 10].find((factor) => factor * power >= value);
}

// How many of the sorted values are no greater.
function countUpTo(sorted, value) {
  let [low, high] = [0, sorted.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (sorted[middle] <= value) low = middle + 1;
    else high = middle;
  }
  return low;
}
