// On a phone, `site.css` hides the head of a table, and shows the column's name in each cell.
for (const table of document.querySelectorAll("main table")) {
  const columns = [...table.querySelectorAll("thead th")].map((head) => head.textContent.trim());
  for (const cell of table.querySelectorAll("tbody td")) {
    const name = columns[cell.cellIndex];
    if (name && name !== "meaning") cell.dataset.column = /[?…]$/.test(name) ? name : `${name}:`;
  }
}
