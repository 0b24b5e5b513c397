import { Progress, SimpleGrid, Text } from "@mantine/core";
import { HardDrive } from "lucide-react";
import useSWR from "swr";
import { get } from "../relay/http";
import { formatBytes, formatNumber } from "../ui/format";
import { DataTable, Heading, Page, Stat } from "../ui/layout";
import { Person } from "../ui/people";
import { Async, Empty } from "../ui/states";

interface Usage {
  blobs: number;
  bytes: number;
  /** In bytes. 0 is unlimited. */
  quota: number;
  keys?: { pubkey: string; blobs: number; bytes: number }[];
}

export function Storage() {
  const result = useSWR("api/media/usage", get<Usage>);
  return (
    <Page title="Storage">
      <Async result={result}>{(usage) => <Report {...usage} />}</Async>
    </Page>
  );
}

function Report({ blobs, bytes, quota, keys }: Usage) {
  return (
    <>
      <SimpleGrid cols={2}>
        <Stat label="Used" value={formatBytes(bytes)}>
          {quota > 0 && <Progress my={6} aria-label="Quota used" value={(100 * bytes) / quota} />}
          <Text size="xs" c="dimmed">
            {quota > 0 ? `of ${formatBytes(quota)}` : "No quota"}
          </Text>
        </Stat>
        <Stat label="Files" value={formatNumber(blobs)} />
      </SimpleGrid>
      {keys ? (
        <>
          <Heading>Largest users</Heading>
          <DataTable
            rows={keys}
            rowKey={({ pubkey }) => pubkey}
            columns={{
              Name: (user) => <Person pubkey={user.pubkey} />,
              Files: (user) => formatNumber(user.blobs),
              Size: (user) => formatBytes(user.bytes),
            }}
          />
        </>
      ) : (
        <Empty icon={HardDrive} title="No files yet">
          Attachments and profile pictures are counted here.
        </Empty>
      )}
    </>
  );
}
