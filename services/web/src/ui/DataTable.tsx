import { Table } from "@mantine/core";
import type { ReactNode } from "react";

interface DataTableProps<T> {
  rows: T[];
  rowKey(row: T): string | number;
  /** Cell renderers by column heading. */
  columns: Record<string, (row: T) => ReactNode>;
}

/** A table of rows. It has a file of its own, which keeps it out of the first download. */
export function DataTable<T>({ rows, rowKey, columns }: DataTableProps<T>) {
  const align = (heading: string) => (heading === "Actions" ? "right" : undefined);
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: keyboard users need focus to scroll sideways
    <div className="card table" tabIndex={0}>
      <Table horizontalSpacing="md" verticalSpacing="xs" borderColor="var(--border)">
        <Table.Thead>
          <Table.Tr>
            {Object.keys(columns).map((heading) => (
              <Table.Th key={heading} ta={align(heading)}>
                {heading}
              </Table.Th>
            ))}
          </Table.Tr>
        </Table.Thead>
        <Table.Tbody>
          {rows.map((row) => (
            <Table.Tr key={rowKey(row)}>
              {Object.entries(columns).map(([heading, cell]) => (
                <Table.Td key={heading} ta={align(heading)} data-label={heading}>
                  {cell(row)}
                </Table.Td>
              ))}
            </Table.Tr>
          ))}
        </Table.Tbody>
      </Table>
    </div>
  );
}
