// The panels beside the diagram. They present the diagram's content as text.

const LOG_COLUMNS = 10;
const SUSPECTS = 4;
const EVENTS_AROUND = 6;

// Splits the tail of the logs into index ranges, one per table column. Within a range, each node's entries have the
// same term and the same state (committed, uncommitted or unwritten).
function logColumns(run, held) {
  const { last, commit, written, log } = run.holdings;
  const end = Math.max(0, ...held.map((holding) => last[holding])) + 1;
  const edges = (holding) => [last, commit, written].map((upTo) => upTo[holding] + 1).concat(run.logs[log[holding]].map(([from]) => from));
  const starts = end - 1 <= LOG_COLUMNS ? range(1, end) : [...new Set([1, ...held.flatMap(edges)])].filter((index) => index < end);
  return starts.sort((one, other) => one - other).map((from, place) => [from, (starts[place + 1] ?? end) - 1]).slice(-LOG_COLUMNS);
}

function logCell(run, holding, index) {
  const { last, commit, written, log } = run.holdings;
  if (holding < 0 || index > last[holding]) return el('td');
  const term = run.texts[run.logs[log[holding]].findLast(([from]) => from <= index)?.[1]];
  const state = index <= commit[holding] ? 'committed' : index <= written[holding] ? 'uncommitted' : 'unwritten';
  return el('td', { class: 'entries' },
    el('span', { class: `entry ${state} ${term ? colour(parseInt(term.slice(1))) : 'dim'}` }, term ?? '…', el('span', { class: 'unseen' }, ` ${state}`)));
}

function nodesPanel(run, group, cursor) {
  const held = range(0, run.nodes).map((node) => run.holdingAt(group, node, cursor));
  const columns = logColumns(run, held.filter((holding) => holding >= 0));
  const hasCommits = run.holdings.commit.some((index) => index > 0);
  const row = (holding, node) => {
    const [request, crash] = [run.disk, run.crashes].map((events) => run.latest(events[node], cursor));
    const disk = [
      run.link[request] > 0 ? `Disk requests pending: ${run.link[request]}.` : !run.countsSteps && 'No disk requests pending.',
      crash !== undefined && `At ${run.time(run.at[crash], 3)} it ${run.texts[run.text[crash]]}.`,
    ];
    return el('tr', {},
      el('th', { scope: 'row', class: 'short' }, run.names[node]),
      el('td', { class: 'short' }, holding >= 0 ? run.standing(holding) : run.isDown(node, cursor) ? 'down' : 'no role'),
      hasCommits && el('td', {}, run.holdings.commit[holding]),
      columns.map(([from]) => logCell(run, holding, from)),
      el('td', { class: 'dim wide' }, disk.filter(Boolean).join(' ')));
  };
  const indices = columns.map(([from, to]) => (from === to ? `#${from}` : `#${from}–${to}`));
  const key = (state, text) => el('span', {}, el('span', { class: `entry ${state} c1` }, 'e1'), text);
  return [
    el('h2', {}, `Nodes${columns.length > 0 ? ' and their logs' : ''}${run.groups > 1 ? ` in group g${group}` : ''} at ${run.time(run.at[cursor])}`),
    table('Nodes', ['Node', 'Role', ...(hasCommits ? ['Commit'] : []), ...indices, 'Disk and last crash'], held.map(row)),
    el('p', { class: 'legend' }, columns.length > 0 && [
      key('committed', 'committed'), key('uncommitted', 'not committed'), key('unwritten', 'being written'),
      el('span', {}, 'e2 is term 2, and 7@e2 is its entry at index 7'),
    ]),
  ];
}

// The latest figure of each subject. It is an image, so it can run no script.
function figuresPanel(run, group, cursor) {
  return run.figures.filter((series) => series.group === group).flatMap(({ title, events, pictures, texts }) => {
    const place = countUpTo(events, cursor) - 1;
    return place < 0 ? [] : [
      el('h2', {}, `${title} at ${run.time(run.at[events[place]], 3)}`),
      el('div', { class: 'scroll', tabindex: 0, role: 'group', 'aria-label': title },
        el('img', { src: `data:image/svg+xml,${encodeURIComponent(pictures[place])}`, alt: texts[place] })),
    ];
  });
}

function eventsPanel(run, cursor, past) {
  const row = (event) =>
    el('tr', { 'aria-current': event === cursor },
      el('td', { class: 'short' }, run.time(run.at[event])),
      el('td', { class: 'wide' }, prose(run.describe(event))),
      past && el('td', {}, event <= past[run.lane[event]] ? 'yes' : 'no'));
  const first = Math.max(Math.min(cursor - EVENTS_AROUND, run.length - 2 * EVENTS_AROUND - 1), 0);
  const near = range(first, Math.min(first + 2 * EVENTS_AROUND + 1, run.length));
  return [el('h2', {}, 'Events around the cursor'), table('Events', ['Time', 'Event', ...(past ? ['Causal past'] : [])], near.map(row))];
}

function operationsPanel(run, select) {
  const { process, from, until, text } = run.operations;
  const row = (place) => {
    const [name, position] = [run.culprits.get(place), run.blame.order.indexOf(place)];
    return [
      `c${process[place]}`,
      el('button', { class: 'link', click: () => select(place) }, run.texts[text[place]]),
      el('code', {}, run.result(place)),
      run.time(from[place]),
      run.time(until[place]),
      name === undefined ? position >= 0 && `number ${position + 1} of the linearization` : el('b', { class: 'bad' }, name || 'fits no valid order'),
    ];
  };
  const title = 'Operations that show it';
  return section(title, table(title, ['Client', 'Operation', 'Result', 'Invoked', 'Ended', 'Part'], run.named.map(row)));
}

// The first few steps that are likely causes of the failure.
function suspectsPanel({ story, hasGuests }, select) {
  const line = (step) => el('div', {},
    el('button', { class: 'link', click: () => select(step.event) }, `Step ${story.indexOf(step) + 1}`), ' ',
    prose(step.bends.join(hasGuests ? '\n' : ' ')));
  const suspects = story.filter(({ suspect }) => suspect).slice(0, SUSPECTS);
  return suspects.length > 0 && el('div', { id: 'suspects', class: 'law bends' }, el('b', {}, 'Look first at'), suspects.map(line));
}

function storyItem(run, { at, event, sentence, results, holds, bends, breaks }, place, select) {
  return el('li', {},
    el('button', { click: () => select(event) },
      el('span', { class: breaks ? 'badge broken' : 'badge' }, place + 1),
      el('span', {},
        !run.countsSteps && el('span', { class: 'dim' }, `${run.time(at - run.origin, 3)} `),
        prose(sentence),
        bends.map((law) => el('span', { class: 'law bends' }, el('b', {}, 'Suspicious '), prose(law))),
        breaks && el('span', { class: 'law breaks' }, el('b', {}, 'Violation '), breaks),
        el('span', { class: 'holds dim' }, prose((results ?? holds).join('\n'))))));
}
