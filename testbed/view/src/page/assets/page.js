// Unpacks the chapters and shows one of them. After rendering, the body's `data-ready` attribute holds the
// milliseconds since the page began to load.

const SIGN = { good: '✓', bad: '✗', open: '?' };
const main = document.querySelector('main');
let player = null;

function unpack(base64) {
  const text = atob(base64);
  const bytes = new Uint8Array(text.length);
  for (let place = 0; place < text.length; place++) bytes[place] = text.charCodeAt(place);
  return new Response(new Response(bytes).body.pipeThrough(new DecompressionStream('gzip'))).json();
}

function header({ title, tone, verdict, reason, cause, reproduce, facts }) {
  return el('header', {},
    el('h1', {}, el('span', { id: 'verdict', class: tone }, `${SIGN[tone]} ${verdict}`), ' ', el('span', { id: 'title' }, title)),
    reason && el('p', { id: 'reason' }, reason.trim()),
    causePanel(cause),
    el('dl', {},
      reproduce && el('div', { id: 'reproduce' }, el('dt', {}, 'reproduce:'), el('dd', {}, el('code', {}, reproduce))),
      facts.map(factItem)));
}

// A table cell whose text is a chapter's title becomes a link to that chapter.
function sections({ findings, evidence, curves, events, sections }, chapters) {
  const places = new Map(chapters.map(({ title }, place) => [title, place + 1]));
  const cell = (text) => (places.has(text) ? el('a', { href: `#${places.get(text)}` }, text) : text);
  const content = ({ title, head, rows, about, plots }) => rows
    ? table(title, head, rows.map((row) => row.map(cell)))
    : [el('p', { class: 'dim' }, about), el('div', { class: 'plots' }, plots.map((plot) => (plot.marks ? marksPlot : linesPlot)(plot, events)))];
  return [
    findings && section('Findings', findings.map((finding) => findingCard(finding, places, findings.length === 1))),
    evidence.length > 0 && section('Evidence', table('Evidence', ['What the check says'], evidence.map((line) => [el('samp', {}, line)]))),
    curves.length > 0 && el('div', { class: 'plots' }, curves.map(curvePlot)),
    sections.map((part) => section(part.title, content(part))),
  ];
}

async function start() {
  const holders = [...document.querySelectorAll('[data-head]')];
  const chapters = await Promise.all(holders.map((holder) => unpack(holder.dataset.head)));
  const choice = el('select', { 'aria-label': 'Chapter', change: () => (location.hash = choice.selectedIndex + 1) },
    chapters.map(({ tone, title, verdict }) => el('option', {}, `${SIGN[tone]} ${title}: ${verdict}`)));
  if (chapters.length > 1) main.before(el('nav', {}, `${chapters.length} chapters`, choice));
  const show = async () => {
    delete document.body.dataset.ready;
    const asked = Number(location.hash.slice(1)) - 1;
    const place = (choice.selectedIndex = chapters[asked] ? asked : Math.max(chapters.findIndex(({ tone }) => tone === 'bad'), 0));
    const [chapter, packed] = [chapters[place], holders[place].textContent];
    const run = packed && new Run(await unpack(packed));
    if (choice.selectedIndex !== place) return;
    player = run ? new Player(run) : null;
    document.title = `${chapter.verdict} · ${chapter.title} · Seedbed`;
    main.replaceChildren(el('div', {}, header(chapter), player?.element, sections(chapter, chapters)));
    player?.home();
    player?.update();
    document.body.dataset.ready = Math.round(performance.now());
  };
  addEventListener('hashchange', show);
  await show();
}

addEventListener('resize', () => player?.update());
matchMedia('(prefers-color-scheme: dark)').addEventListener('change', () => player?.update());
addEventListener('keydown', (press) => {
  // Leave the keys to a focused drop-down, search field or scrolling table, which needs them itself.
  // AltGr does not count as a modifier, because some keyboards need it to type brackets.
  const isChord = (press.ctrlKey || press.metaKey || press.altKey) && !press.getModifierState('AltGraph');
  if (!isChord && !press.target.closest('select, [type=search], .scroll') && player?.press(press.key)) press.preventDefault();
});
start().catch((error) => {
  main.replaceChildren(el('p', { role: 'alert' }, `This page cannot be shown: ${error.message}. It needs a browser of 2023 or later.`));
  throw error;
});
