// Updates relative times such as "5 min ago" while a page is open. Must match ago in format.go.

export function ago(seconds) {
  if (seconds < -90 * 60) return `in ${Math.round(-seconds / 3600)} h`;
  if (seconds < -45) return `in ${Math.round(-seconds / 60)} min`;
  if (seconds < 45) return "just now";
  if (seconds < 90 * 60) return `${Math.round(seconds / 60)} min ago`;
  if (seconds < 36 * 3600) return `${Math.round(seconds / 3600)} h ago`;
  return `${Math.round(seconds / 86400)} days ago`;
}

function tick() {
  for (const el of document.querySelectorAll("time[datetime]:not(.clock)")) {
    const text = ago((Date.now() - Date.parse(el.dateTime)) / 1000);
    if (el.textContent !== text) el.textContent = text;
  }
}

setInterval(tick, 15_000);
document.addEventListener("visibilitychange", tick);
