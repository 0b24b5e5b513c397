// What the app shows outside its window: in the tab's title and icon, and on its app icon.

import { create } from "zustand";
import { formatCount } from "./format";
import logo from "./logo.svg";

interface Attention {
  /** The number of unread messages that are meant for the user. */
  count: number;
  /** Whether anything is unread. */
  unread: boolean;
  /** Whether the user should act: count is not zero, or a reminder is due. */
  urgent: boolean;
}

const iconPixels = 64;

export const useAttention = create<Attention>(() => ({ count: 0, unread: false, urgent: false }));

export function titlePrefix({ count, unread }: Attention): string {
  if (count > 0) return `(${formatCount(count)}) `;
  return unread ? "• " : "";
}

async function drawIcon(count: number): Promise<string> {
  const image = Object.assign(new Image(), { src: logo });
  await image.decode();
  const canvas = Object.assign(document.createElement("canvas"), { width: iconPixels, height: iconPixels });
  const context = canvas.getContext("2d") as CanvasRenderingContext2D;
  const radius = count > 0 ? 21 : 13;
  context.drawImage(image, 0, 0, iconPixels, iconPixels);
  context.fillStyle = count > 0 ? "#e03131" : "#4c8dea";
  context.arc(iconPixels - radius, radius, radius, 0, 2 * Math.PI);
  context.fill();
  Object.assign(context, { fillStyle: "white", font: "bold 32px sans-serif", textAlign: "center" });
  if (count > 0) context.fillText(count > 9 ? "9+" : String(count), iconPixels - radius, radius + 11);
  return canvas.toDataURL();
}

export async function setAttention(attention: Attention) {
  useAttention.setState(attention, true);
  navigator.setAppBadge?.(attention.count).catch(() => {}); // it needs an installed app
  const href = attention.unread ? await drawIcon(attention.count) : logo;
  if (useAttention.getState() === attention)
    document.querySelector("link[rel=icon]")?.setAttribute("href", href);
}
