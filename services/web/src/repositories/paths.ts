// The addresses of a repository's pages. Every segment is escaped, so a ref may contain slashes.

/** The last two segments of a clone URL. It is also the path input of the API's operations. */
export interface Repo {
  owner: string;
  repo: string;
}

const escapeAll = (segments: string[]) => segments.map(encodeURIComponent).join("/");

export const repoPath = ({ owner, repo }: Repo, ...segments: string[]) =>
  `/repositories/${escapeAll([owner, repo, ...segments])}`;

/** Returns the address of a file or directory, or of its history. */
export const viewPath = (at: Repo, view: "files" | "commits", ref: string, path = "") =>
  repoPath(at, view, ref, ...path.split("/").filter(Boolean));

/** Like decodeURIComponent, but keeps malformed text. */
export function decode(segment: string): string {
  try {
    return decodeURIComponent(segment);
  } catch {
    return segment;
  }
}

/** Splits an address that the router has not decoded. */
export const segmentsOf = (address: string) =>
  address.replace(/#.*/s, "").split("/").filter(Boolean).map(decode);

/** Returns the part of an address that names a place in a document, such as "#usage", or "". */
export const fragmentOf = (address: string) => address.match(/#.*/s)?.[0] ?? "";

/**
 * Returns the path that a relative link in a directory's document refers to. It returns undefined for a
 * link within the document. A link cannot leave the repository.
 */
export function linkedPath(directory: string, href: string): string | undefined {
  const target = href.replace(/[?#].*/s, "");
  if (!target) return undefined;
  const path = target.startsWith("/") ? [] : directory.split("/").filter(Boolean);
  for (const segment of decode(target).split("/")) {
    if (segment === "..") path.pop();
    else if (segment && segment !== ".") path.push(segment);
  }
  return path.join("/");
}

/** A file or directory at one revision. */
export interface Location {
  at: Repo;
  revision: string;
  path: string;
}
