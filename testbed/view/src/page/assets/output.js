// The lines that all machines have printed, in one order of time, with a search.

// More rows at once would make typing slow.
const OUTPUT_ROWS = 200;

class OutputPanel {
  // `select` moves the cursor to an event.
  constructor(run, select) {
    Object.assign(this, { run, select, cursor: null });
    this.lines = range(0, run.length).filter((event) => run.kind[event] === KIND.log);
    this.found = this.lines;
    const lanes = [...new Set(this.lines.map((event) => run.lane[event]))].filter((lane) => lane >= 0).sort((one, other) => one - other);
    this.query = el('input', { type: 'search', placeholder: 'Search', 'aria-label': 'Search the output', input: () => this.search() });
    this.machine = el('select', { 'aria-label': 'Machine', change: () => this.search() },
      el('option', { value: '' }, 'all machines'), lanes.map((lane) => el('option', { value: lane }, run.names[lane])));
    this.earlier = el('button', { click: () => this.show(this.first - OUTPUT_ROWS) }, 'Earlier');
    this.later = el('button', { click: () => this.show(this.first + OUTPUT_ROWS) }, 'Later');
    this.count = el('span', { class: 'dim', role: 'status' });
    this.table = table('Output', ['Time', 'Machine', 'Line'], []);
    this.element = el('section', { id: 'output' },
      el('h2', {}, 'Output'), el('div', { class: 'tools' }, this.query, this.machine, this.earlier, this.later, this.count), this.table);
  }

  search() {
    const { texts, text, lane } = this.run;
    const words = this.query.value.toLowerCase();
    const machine = this.machine.value;
    this.found = this.lines.filter((event) => (machine === '' || lane[event] === Number(machine)) && texts[text[event]].toLowerCase().includes(words));
    this.show(0);
  }

  // Shows the lines around the cursor, if it has moved.
  follow(cursor) {
    if (cursor === this.cursor) return;
    this.cursor = cursor;
    const hadFocus = this.table.contains(document.activeElement);
    this.show(countUpTo(this.found, cursor) - OUTPUT_ROWS / 2);
    const row = this.table.querySelector('[aria-current=true]');
    if (row) this.table.scrollTop = row.offsetTop - this.table.clientHeight / 2;
    if (hadFocus) row?.querySelector('button').focus({ preventScroll: true });
  }

  show(first) {
    const { run, found } = this;
    this.first = clamp(first, 0, Math.max(found.length - OUTPUT_ROWS, 0));
    const end = Math.min(this.first + OUTPUT_ROWS, found.length);
    const current = run.latest(found, this.cursor);
    const row = (event) => el('tr', { 'aria-current': event === current },
      el('td', { class: 'short' }, el('button', { class: 'link', click: () => this.select(event) }, run.time(run.at[event]))),
      el('td', { class: 'short' }, run.names[run.lane[event]]),
      el('td', { class: 'wide' }, el('samp', {}, run.texts[run.text[event]])));
    this.table.querySelector('tbody').replaceChildren(...found.slice(this.first, end).map(row));
    this.table.scrollTop = 0;
    this.count.textContent = end > 0 ? `lines ${number(this.first + 1)} to ${number(end)} of ${number(found.length)}` : 'no line matches';
    this.earlier.disabled = this.first === 0;
    this.later.disabled = end === found.length;
  }
}
