import { SimpleGrid, Text } from "@mantine/core";
import { DataTable } from "../ui/DataTable";
import { formatDuration, formatNumber, humanize } from "../ui/format";
import { Heading, Stat } from "../ui/layout";
import { Status } from "../ui/states";
import { Chart } from "./Chart";
import { type Replica, type Sample, secondsBetween } from "./status";

const services = ["gateway", "ingest", "fanout", "search", "audit", "workflow", "media"];

function sum(values: (number | undefined)[]): number | undefined {
  const known = values.filter((value) => value !== undefined);
  return known.length > 0 ? known.reduce((a, b) => a + b) : undefined;
}

const metrics: Record<string, (sample: Sample) => number | undefined> = {
  Connections: ({ replicas }) => sum(replicas.map(({ stats }) => stats.connections)),
  "Events per second": ({ replicas }) =>
    sum(replicas.filter(({ service }) => service === "ingest").map(({ rate }) => rate)),
  "Consumer lag in seconds": ({ consumers }) =>
    consumers[0] && Math.max(...consumers.map(({ lag_seconds }) => lag_seconds)),
};

const formatOptional = (value?: number) => (value === undefined ? "–" : formatNumber(value));

export function Services({ samples }: { samples: Sample[] }) {
  const latest = samples.at(-1);
  if (!latest) return null;
  const missing = services.filter((name) => !latest.replicas.some(({ service }) => service === name));
  const replicas = latest.replicas.toSorted(
    (a, b) => services.indexOf(a.service) - services.indexOf(b.service),
  );
  return (
    <>
      <SimpleGrid cols={{ base: 1, md: 3 }}>
        {Object.entries(metrics).map(([label, read]) => (
          <Stat key={label} label={label} value={formatOptional(read(latest))}>
            <Chart label={label} data={[samples.map(({ time }) => time), samples.map(read)]} />
          </Stat>
        ))}
      </SimpleGrid>
      <Heading>Replicas</Heading>
      {missing.length > 0 && (
        <Text role="alert" data-tone="bad">
          No replica responded for: {missing.join(", ")}
        </Text>
      )}
      <DataTable
        rows={replicas}
        rowKey={({ service, id }) => service + id}
        columns={{
          Service: ({ service }) => <Text fw={550}>{service}</Text>,
          Health: (replica) => <Health {...replica} />,
          Connections: ({ stats }) => formatOptional(stats.connections),
          "Processed/s": ({ rate }) => formatOptional(rate),
          Uptime: ({ start_time, time }) =>
            start_time && time && formatDuration(secondsBetween(start_time, time)),
          Host: ({ host }) => (
            <Text c="dimmed" maw={220} truncate title={host}>
              {host}
            </Text>
          ),
          Version: ({ version }) => (
            <Text c="dimmed" maw={120} truncate title={version}>
              {version}
            </Text>
          ),
        }}
      />
      <Heading>Consumers</Heading>
      <DataTable
        rows={latest.consumers}
        rowKey={({ name }) => name}
        columns={{
          Consumer: ({ name }) => <Text fw={550}>{name}</Text>,
          Lag: ({ lag_seconds }) => formatDuration(lag_seconds),
          "Dead letters": ({ dead_letters }) => formatNumber(dead_letters),
        }}
      />
    </>
  );
}

function Health({ state, dependencies }: Replica) {
  const failing = dependencies.filter(({ error }) => error);
  if (state !== "ready")
    return <Status tone={state === "unresponsive" ? "bad" : "warn"}>{humanize(state)}</Status>;
  if (failing.length === 0) return <Status tone="good">Healthy</Status>;
  return failing.map(({ name, error }) => (
    <div key={name} title={error}>
      <Status tone="bad">{name} check failing</Status>
    </div>
  ));
}
