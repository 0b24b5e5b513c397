import { Progress, SimpleGrid, Text } from "@mantine/core";
import { HardDrive } from "lucide-react";
import { useApi } from "../relay/http";
import type { Usage } from "../relay/schema";
import { DataTable } from "../ui/DataTable";
import { formatBytes, formatNumber } from "../ui/format";
import { Heading, Page, Stat } from "../ui/layout";
import { Person } from "../ui/people";
import { Async, Empty } from "../ui/states";

export function Storage() {
  const result = useApi("GET /api/media/usage");
  return (
    <Page title="Storage">
      <Async result={result}>{(usage) => <Report {...usage} />}</Async>
    </Page>
  );
}

function Report({ blobs, bytes, quota, keys, waiting_bytes: waiting = 0 }: Usage) {
  return (
    <>
      <SimpleGrid cols={{ base: 2, sm: 3 }}>
        <Stat label="Used" value={formatBytes(bytes)}>
          {quota > 0 && <Progress my={6} aria-label="Quota used" value={(100 * bytes) / quota} />}
          <Text size="xs" c="dimmed">
            {quota > 0 ? `of ${formatBytes(quota)}` : "No quota"}
          </Text>
        </Stat>
        <Stat label="Files" value={formatNumber(blobs)} />
        <Stat label="Waiting for deletion" value={formatBytes(waiting)}>
          <Text size="xs" c="dimmed">
            Deleted files and Git history stay for seven days.
            {quota > 0 && ` Uploads stop if they reach ${formatBytes(quota)}.`}
          </Text>
        </Stat>
      </SimpleGrid>
      {keys ? (
        <>
          <Heading>Largest users</Heading>
          <DataTable
            rows={keys}
            rowKey={({ pubkey = "" }) => pubkey}
            columns={{
              Name: ({ pubkey = "" }) => <Person pubkey={pubkey} />,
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
