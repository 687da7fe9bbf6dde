// Checks the rendered page against the parts of WCAG 2.2, level AA, that can be tested automatically.
// The expression evaluates to a list of violations, each as "criterion problem: element".
(() => {
  const faults = new Set();
  const describe = (el) => {
    const copy = el.cloneNode(false);
    return `${copy.outerHTML.slice(0, 160)} ${JSON.stringify((el.textContent ?? "").trim().slice(0, 40))}`;
  };
  const fault = (what, el) => faults.add(el ? `${what}: ${describe(el)}` : what);
  const all = (selector, root = document) => [...root.querySelectorAll(selector)];
  const visible = (el) => {
    const box = el.getBoundingClientRect();
    return el.checkVisibility({ visibilityProperty: true, opacityProperty: true }) && box.width > 1 && box.height > 1;
  };
  const announced = (el) => el.checkVisibility({ visibilityProperty: true }) && !el.closest('[aria-hidden="true"]');

  // name approximates an element's accessible name.
  function name(el) {
    const by = (el.getAttribute("aria-labelledby") ?? "").split(/\s+/).filter(Boolean).map((id) => document.getElementById(id)?.textContent ?? "").join(" ").trim();
    if (by || el.getAttribute("aria-label")?.trim()) return by || el.getAttribute("aria-label").trim();
    if (el.labels?.length) return [...el.labels].map((l) => l.textContent).join(" ").trim();
    if (el.matches("img")) return el.alt.trim();
    if (el.matches("input, select, textarea")) return el.title.trim();
    const text = [...el.childNodes].map((n) => {
      if (n.nodeType === Node.TEXT_NODE) return n.data;
      return n.nodeType === Node.ELEMENT_NODE && n.getAttribute("aria-hidden") !== "true" && !n.hidden ? name(n) : "";
    }).join(" ").trim();
    return text || (el.getAttribute("title") ?? "").trim();
  }

  // colour converts any CSS colour to [red, green, blue, alpha].
  const canvas = new OffscreenCanvas(1, 1).getContext("2d", { willReadFrequently: true });
  const known = new Map();
  function colour(text) {
    if (!known.has(text)) {
      canvas.clearRect(0, 0, 1, 1);
      canvas.fillStyle = text;
      canvas.fillRect(0, 0, 1, 1);
      const [r, g, b, a] = canvas.getImageData(0, 0, 1, 1).data;
      known.set(text, [r, g, b, a / 255]);
    }
    return known.get(text);
  }
  const over = (top, below) => [0, 1, 2].map((i) => top[i] * top[3] + below[i] * (1 - top[3])).concat(1);
  function background(el) {
    const layers = [];
    for (let at = el; at; at = at.parentElement) {
      // In an SVG link, the background of the text is the link's first rect.
      const shape = at.matches("svg a") ? at.querySelector(":scope > rect") : null;
      layers.push(colour(shape ? getComputedStyle(shape).fill : getComputedStyle(at).backgroundColor));
      if (layers.at(-1)[3] === 1) break;
    }
    return layers.reduceRight((below, top) => over(top, below), colour("Canvas"));
  }
  function luminance([r, g, b]) {
    const [x, y, z] = [r, g, b].map((v) => (v / 255 <= 0.04045 ? v / 255 / 12.92 : ((v / 255 + 0.055) / 1.055) ** 2.4));
    return 0.2126 * x + 0.7152 * y + 0.0722 * z;
  }
  function contrast(front, back) {
    const [a, b] = [luminance(over(front, back)), luminance(back)];
    return (Math.max(a, b) + 0.05) / (Math.min(a, b) + 0.05);
  }
  function checkContrast(el, text) {
    let opacity = 1;
    for (let at = el; at; at = at.parentElement) opacity *= Number(getComputedStyle(at).opacity);
    const style = getComputedStyle(el);
    const size = parseFloat(style.fontSize);
    const minimum = size >= 24 || (size >= 18.66 && Number(style.fontWeight) >= 700) ? 3 : 4.5;
    const front = colour(text);
    const got = contrast([front[0], front[1], front[2], front[3] * opacity], background(el));
    if (got < minimum) fault(`1.4.3 contrast of ${got.toFixed(2)}, want ${minimum}`, el);
  }

  // The document.
  if (!document.documentElement.lang) fault("3.1.1 the page has no language");
  if (!document.title.trim()) fault("2.4.2 the page has no title");
  if (document.documentElement.scrollWidth > innerWidth) fault(`1.4.10 the page is ${document.documentElement.scrollWidth} pixels wide on a screen of ${innerWidth}`);
  if (all("main").length !== 1) fault(`1.3.1 the page has ${all("main").length} main elements`);
  const ids = new Set();
  for (const el of all("[id]")) {
    if (ids.has(el.id)) fault("4.1.1 two elements have the same id", el);
    ids.add(el.id);
  }
  for (const el of all("[aria-labelledby], [aria-describedby], label[for]")) {
    const ref = `${el.getAttribute("aria-labelledby") ?? ""} ${el.getAttribute("aria-describedby") ?? ""} ${el.getAttribute("for") ?? ""}`;
    for (const id of ref.split(/\s+/).filter(Boolean)) if (!ids.has(id)) fault(`1.3.1 reference to the missing id ${id}`, el);
  }
  let level = 0;
  const headings = all("h1, h2, h3, h4, h5, h6").filter(announced);
  if (headings.filter((h) => h.matches("h1")).length !== 1) fault("1.3.1 the page must have exactly one h1");
  for (const h of headings) {
    const now = Number(h.localName[1]);
    if (now > level + 1) fault(`1.3.1 a heading of level ${now} after one of level ${level}`, h);
    if (!name(h)) fault("2.4.6 a heading is empty", h);
    level = now;
  }
  const navs = all("nav").filter(announced);
  if (new Set(navs.map((n) => n.getAttribute("aria-label") ?? n.getAttribute("aria-labelledby"))).size < navs.length) fault("1.3.1 two navigations have the same name");
  for (const list of all("ul, ol")) for (const el of list.children) if (!el.matches("li, script, template")) fault("1.3.1 a list has a child that is not a list item", el);
  for (const table of all("table").filter(announced)) if (!table.querySelector("th")) fault("1.3.1 a table has no headers", table);

  // Names.
  for (const el of all("a[href], button, summary, input:not([type=hidden]), select, textarea, [role=button], [tabindex]").filter(announced)) {
    const label = name(el);
    if (!label) fault(el.matches("input, select, textarea") ? "3.3.2 a field has no label" : "4.1.2 a control has no accessible name", el);
    const written = el.matches("input, select, textarea") ? "" : el.innerText?.trim() ?? "";
    if (el.hasAttribute("aria-label") && written && !label.toLowerCase().includes(written.toLowerCase())) fault("2.5.3 the accessible name does not contain the visible text", el);
  }
  for (const el of all("img").filter(announced)) if (!el.hasAttribute("alt")) fault("1.1.1 an image has no alt text", el);
  for (const el of all("svg").filter(announced)) {
    const labelled = el.parentElement.closest("svg") || el.querySelector("a") || (el.getAttribute("role") === "img" && name(el));
    if (!labelled) fault("1.1.1 an SVG has no text alternative", el);
  }

  // Contrast of text, placeholders and field borders.
  const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
  const done = new Set();
  while (texts.nextNode()) {
    const el = texts.currentNode.parentElement;
    if (!texts.currentNode.data.trim() || done.has(el) || !visible(el) || el.closest(":disabled, script, style, title")) continue;
    done.add(el);
    const style = getComputedStyle(el);
    checkContrast(el, el.namespaceURI.endsWith("svg") ? style.fill : style.color);
  }
  for (const el of all("input:not([type=hidden], [type=checkbox], [type=radio]), select, textarea").filter(visible)) {
    checkContrast(el, el.placeholder ? getComputedStyle(el, "::placeholder").color : getComputedStyle(el).color);
    const got = contrast(colour(getComputedStyle(el).borderBottomColor), background(el.parentElement));
    if (got < 3) fault(`1.4.11 a field's border has a contrast of ${got.toFixed(2)}, want 3`, el);
  }

  // Target size. Targets inside a line of text are exempt. Others may be small only if there is
  // enough space around them.
  const targets = all("a[href], button, summary, input:not([type=hidden]), select, textarea").filter(visible).map((el) => {
    const sizes = [el, ...(el.labels ?? [])].map((part) => part.getBoundingClientRect());
    const box = sizes.reduce((a, b) => (b.width * b.height > a.width * a.height ? b : a));
    return { el, box, x: box.x + box.width / 2, y: box.y + box.height / 2, small: box.width < 23.9 || box.height < 23.9 };
  });
  function inText(el) {
    const line = el.parentElement;
    if (!getComputedStyle(el).display.startsWith("inline")) return false;
    return [...line.childNodes].some((n) => n !== el && n.textContent.trim() !== "" && !(n.nodeType === Node.ELEMENT_NODE && n.matches("a, button")));
  }
  for (const t of targets.filter((t) => t.small && !inText(t.el))) {
    const close = targets.find((o) => {
      if (o === t || o.el.contains(t.el) || t.el.contains(o.el)) return false;
      if (o.small) return Math.hypot(o.x - t.x, o.y - t.y) < 24;
      return Math.hypot(Math.max(o.box.left - t.x, 0, t.x - o.box.right), Math.max(o.box.top - t.y, 0, t.y - o.box.bottom)) < 12;
    });
    if (close) fault(`2.5.8 a target of ${Math.round(t.box.width)} by ${Math.round(t.box.height)} is close to another`, t.el);
  }

  // Focus must be visible and not covered. One element of each kind is checked.
  const focusStyle = (el) => [el, el.closest("li"), el.querySelector("rect")].filter(Boolean).flatMap((part) => [null, "::after"].map((pseudo) => {
    const s = getComputedStyle(part, pseudo);
    return [s.outlineStyle, s.outlineWidth, s.outlineStyle === "none" ? "" : s.outlineColor, s.boxShadow, s.borderColor, s.stroke, s.strokeWidth].join();
  })).join(";");
  const kinds = new Set();
  const [left, top, focused] = [scrollX, scrollY, document.activeElement];
  focused?.blur?.();
  for (const { el } of targets) {
    const kind = [el.localName, el.className.baseVal ?? el.className, el.parentElement.localName, el.parentElement.className].join();
    if (kinds.has(kind)) continue;
    kinds.add(kind);
    const before = focusStyle(el);
    el.focus();
    if (document.activeElement !== el) continue;
    if (focusStyle(el) === before) fault("2.4.7 the focus is not visible", el);
    const box = el.getClientRects()[0];
    const hit = document.elementFromPoint(Math.min(Math.max(box.x + box.width / 2, 0), innerWidth - 1), box.y + box.height / 2);
    if (!hit || !(el.contains(hit) || hit.contains(el))) fault("2.4.11 the focused element is covered", el);
    el.blur();
  }
  focused?.focus?.({ preventScroll: true });
  scrollTo(left, top);
  return [...faults];
})()
