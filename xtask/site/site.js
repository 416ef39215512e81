// On a phone, `site.css` hides the head of a table, and shows the column's name in each cell.
for (const table of document.querySelectorAll("main table")) {
  const columns = [...table.querySelectorAll("thead th")].map((head) => head.textContent.trim());
  for (const cell of table.querySelectorAll("tbody td")) {
    if (columns[cell.cellIndex]) cell.dataset.column = columns[cell.cellIndex];
  }
}
