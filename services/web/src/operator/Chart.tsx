import "uplot/dist/uPlot.min.css";
import { useElementSize, useMergedRef } from "@mantine/hooks";
import { useEffect, useRef } from "react";
import uPlot from "uplot";

const height = 130;
const minSpanSeconds = 30;

/** These colors are legible in both themes. */
const axis: uPlot.Axis = {
  stroke: "#80869a",
  font: "11px system-ui",
  ticks: { show: false },
  grid: { stroke: "#80869a26", width: 1 },
};

const options: uPlot.Options = {
  width: 0,
  height,
  legend: { show: false },
  cursor: { show: false },
  padding: [10, 20, 0, 0],
  scales: {
    x: { range: ({ data: [times] }) => timeRange(times[0] ?? 0, times[times.length - 1] ?? 0) },
    y: { range: (_plot, _min, max) => [0, Math.max(1, max * 1.2)] },
  },
  axes: [
    { ...axis, size: 22, space: 70, values: "{HH}:{mm}:{ss}", grid: { show: false } },
    { ...axis, size: 42 },
  ],
  series: [{}, { stroke: "#e89c00", fill: "#fab00526", width: 2, points: { show: false } }],
};

const timeRange = (first: number, last: number): [number, number] => [
  Math.min(first, last - minSpanSeconds),
  last,
];

/** A time series. data holds the times in Unix seconds, and then the values. */
export function Chart({ label, data }: { label: string; data: uPlot.AlignedData }) {
  const { ref, width } = useElementSize<HTMLDivElement>();
  const container = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>(null);
  useEffect(() => {
    plot.current = new uPlot(options, [[], []], container.current ?? undefined);
    return () => plot.current?.destroy();
  }, []);
  useEffect(() => {
    plot.current?.setSize({ width, height });
    plot.current?.setData(data);
  }, [width, data]);
  return <div ref={useMergedRef(ref, container)} role="img" aria-label={`${label} over time`} />;
}
