import { Button } from "@mantine/core";
import { SearchX } from "lucide-react";
import { type ReactNode, useState } from "react";
import { formatNumber } from "../ui/format";
import { matchNames } from "../ui/match";
import { NameFilter } from "../ui/NameFilter";
import { Empty } from "../ui/states";

const pageSize = 50;

interface ListingProps<T> {
  items: T[];
  /** Returns an li element with a key. */
  children(item: T): ReactNode;
}

/** A long list with a filter. It renders one page at a time. */
export function Listing<T extends { name: string }>({ items, children }: ListingProps<T>) {
  const [filter, setFilter] = useState("");
  const [limit, setLimit] = useState(pageSize);
  const matches = matchNames(items, filter);
  return (
    <>
      <NameFilter value={filter} onChange={setFilter} />
      {matches.length === 0 ? (
        <Empty icon={SearchX} title="No matching names" />
      ) : (
        <ul className="card listing">{matches.slice(0, limit).map(children)}</ul>
      )}
      {matches.length > limit && (
        <Button variant="default" mx="auto" onClick={() => setLimit(limit + pageSize)}>
          Show more ({formatNumber(matches.length - limit)})
        </Button>
      )}
    </>
  );
}
