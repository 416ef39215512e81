// Follows the links from the first page and from `moreLinks`. Returns those that lead to no file or no heading.
async (moreLinks) => {
  const site = new URL(".", location.href).href;
  const links = ["index.html", "toc.html", ...moreLinks].map((link) => [site, link]);
  const files = new Map();
  const dead = [];
  for (const [from, link] of links) {
    const address = new URL(link, from);
    if (address.origin !== location.origin) continue;
    if (!files.has(address.pathname)) {
      const response = await fetch(address);
      const isPage = response.headers.get("content-type").startsWith("text/html");
      const text = await response.text();
      const page = new DOMParser().parseFromString(isPage ? text : "", "text/html");
      // Outside of the site, the dashboard answers each address.
      files.set(address.pathname, response.ok && response.url.startsWith(site) ? page : null);
      for (const name of ["href", "src", "srcset"]) {
        for (const element of page.querySelectorAll(`[${name}]`)) links.push([response.url, element.getAttribute(name)]);
      }
    }
    const page = files.get(address.pathname);
    const heading = decodeURIComponent(address.hash.slice(1));
    if (!page || (heading && !page.getElementById(heading))) dead.push(`${from.slice(site.length)}: ${link}`);
  }
  return dead;
}
