// Buttons that copy the adjacent field. navigator.clipboard is unavailable without TLS, so the
// fallback copies the selection.
for (const button of document.querySelectorAll("button[data-copy]")) {
  button.hidden = false;
  const label = button.firstChild;
  button.addEventListener("click", async () => {
    const field = document.getElementById(button.dataset.copy);
    field.select();
    if (navigator.clipboard) await navigator.clipboard.writeText(field.value);
    else document.execCommand("copy");
    label.data = "Copied";
    setTimeout(() => { label.data = "Copy"; }, 1500);
  });
}
