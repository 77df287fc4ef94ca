// The findings of a sweep or a hunt, and the cause of one failure.

const factItem = ([name, value]) => el('div', {}, el('dt', {}, name), el('dd', {}, value));
const commandItem = ([name, command]) => el('div', { class: 'command' }, el('dt', {}, name), el('dd', {}, el('code', {}, command)));

// Indented lines quote a program or a fault. Each keeps its indentation when it wraps.
function indentedLines(lines) {
  const nested = (text) => (text.startsWith('  ') ? el('div', { class: 'deeper' }, nested(text.slice(2))) : text);
  return lines.map((line) => el('div', {}, nested(line)));
}

function causePanel(lines) {
  return lines?.length > 0 && el('div', { class: 'law cause' }, el('b', {}, 'Cause'), indentedLines(lines));
}

// `places` has the number of each chapter, by its title.
function findingCard({ signatures, status, tone, message, cause, evidence, facts, commands, chapter }, places, isOnly) {
  return el('article', { class: 'card finding' },
    el('h3', {},
      status && el('span', { class: `status ${tone}` }, status),
      signatures.map((signature, place) => [place > 0 && el('span', { class: 'dim' }, ' and '), el('span', {}, signature)])),
    el('p', {}, message),
    causePanel(cause),
    evidence.length > 0 && el('details', { open: isOnly }, el('summary', {}, 'Evidence'), el('samp', {}, indentedLines(evidence))),
    el('dl', {}, facts.map(factItem), commands.map(commandItem)),
    places.has(chapter) && el('a', { href: `#${places.get(chapter)}` }, 'The steps of this run'));
}
