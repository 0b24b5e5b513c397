import { Group, Stack, Switch, Text, TextInput } from "@mantine/core";
import { type ChangeEvent, type PropsWithChildren, useEffect, useState } from "react";
import { t, tContext } from "../i18n";
import { now } from "../relay/events";
import { useIsAhead } from "../state/deadline";
import { type Account, loadAccount, preferences, savePreferences, useAccount } from "../state/notifications";
import { ActionButton, type Fields, Form, showError, showSuccess } from "../ui/actions";
import { ClickGuard } from "../ui/ClickGuard";
import { useCalendar } from "../ui/calendar";
import { isInstalled, isIos } from "../ui/device";
import { formatDateTime } from "../ui/format";
import { Async } from "../ui/states";
import { isEnabled, setEnabled } from "./device";
import { Email } from "./Email";
import { enablePush, hasPush, permission, removeDevice, supportsPush, thisDevice } from "./push";

function Section({ title, children }: PropsWithChildren<{ title: string }>) {
  return (
    <Stack component="section" aria-label={title} gap="xs">
      <Text component="h3" fw={600}>
        {title}
      </Text>
      {children}
    </Stack>
  );
}

export function Preferences() {
  const result = { ...useAccount(), mutate: loadAccount };
  useEffect(() => void loadAccount(), []);
  useCalendar();
  return (
    <Stack gap="lg">
      {t(
        "You are notified of mentions, direct messages, replies in your threads and approval requests. Each channel's menu has its own setting.",
      )}
      <Section title={t("This device")}>
        <ThisDevice account={result.data} />
      </Section>
      <Async result={result}>
        {(account) => (
          <>
            <Section title={t("Do not disturb")}>
              <Pause />
            </Section>
            <Section title={t("Keywords and quiet hours")}>
              <Rules account={account} />
            </Section>
            {account.email.available && (
              <Section title={tContext("notifications", "Email")}>
                <Email email={account.email} />
              </Section>
            )}
            {account.devices.length > 0 && (
              <Section title={t("Devices with push")}>
                <Devices devices={account.devices} />
              </Section>
            )}
          </>
        )}
      </Async>
    </Stack>
  );
}

const explanations = () => ({
  unsupported: t("This browser cannot show notifications for this site."),
  denied: t("Notifications are blocked. Allow them in the browser's settings for this site."),
  default: t("The browser will ask for your permission."),
  granted: t("They appear while Apiary is open in a tab."),
});

function whyNoPush(): string {
  if (!isSecureContext) return t("They need a secure connection. Open this site with HTTPS.");
  if (isIos() && !isInstalled())
    return t(
      "Add Apiary to the Home Screen first, and sign in there again. If you have a key, copy it from Back up key in the account menu.",
    );
  return t("This browser does not support them.");
}

function ThisDevice({ account }: { account?: Account }) {
  const [allowed, setAllowed] = useState(permission);
  const [desktop, setDesktop] = useState(() => isEnabled("desktop"));
  const [busy, setBusy] = useState(false);
  const toggleDesktop = async (on: boolean) => {
    setEnabled("desktop", on);
    setDesktop(on);
    if (on) setAllowed(await Notification.requestPermission());
  };
  const togglePush = async (on: boolean) => {
    if (!account) return;
    setBusy(true);
    await (on ? enablePush(account) : removeDevice(thisDevice() ?? "")).catch(showError);
    setAllowed(permission);
    setBusy(false);
  };
  return (
    <>
      <Switch
        label={t("Desktop notifications")}
        description={explanations()[allowed ?? "unsupported"]}
        disabled={!allowed || allowed === "denied"}
        checked={desktop && allowed === "granted"}
        onChange={(event) => toggleDesktop(event.target.checked)}
      />
      <Switch
        label={t("Push notifications")}
        description={
          supportsPush() ? t("They arrive while you are away, even if Apiary is closed.") : whyNoPush()
        }
        disabled={!supportsPush() || allowed === "denied" || !account || busy}
        checked={hasPush(account)}
        onChange={(event) => togglePush(event.target.checked)}
      />
      <Switch
        label={t("Sound")}
        defaultChecked={isEnabled("sound")}
        onChange={(event) => setEnabled("sound", event.target.checked)}
      />
    </>
  );
}

const pauses = () => [
  { label: t("30 minutes"), seconds: 1800 },
  { label: t("2 hours"), seconds: 7200 },
  { label: t("24 hours"), seconds: 86_400 },
  { label: t("1 week"), seconds: 604_800 },
];

/** Offers to pause notifications, or to resume them. onSaved is called after either. */
export function Pause({ onSaved }: { onSaved?(): void }) {
  const until = useAccount(() => preferences().paused_until);
  const pauseUntil = (paused_until: number) => savePreferences({ paused_until }).then(onSaved);
  if (useIsAhead(until)) {
    return (
      <Group justify="space-between">
        {t("Paused until {time}.", { time: formatDateTime(until) })}
        <ActionButton action={() => pauseUntil(0)}>{t("Resume")}</ActionButton>
      </Group>
    );
  }
  return (
    <Group gap="xs">
      {pauses().map(({ label, seconds }) => (
        <ActionButton key={seconds} action={() => pauseUntil(now() + seconds)}>
          {label}
        </ActionButton>
      ))}
    </Group>
  );
}

/** The fields follow the relay until the user edits them, so that saving keeps another device's changes. */
function Rules({ account }: { account: Account }) {
  const { keywords, quiet_hours } = account.preferences;
  const stored = {
    keywords: keywords.join(", "),
    start: quiet_hours?.start ?? "",
    end: quiet_hours?.end ?? "",
    zone: quiet_hours?.time_zone ?? Intl.DateTimeFormat().resolvedOptions().timeZone,
  };
  const [edits, setEdits] = useState<Partial<typeof stored>>({});
  const input = (name: keyof typeof stored) => ({
    name,
    value: edits[name] ?? stored[name],
    onChange: ({ target }: ChangeEvent<HTMLInputElement>) => setEdits({ ...edits, [name]: target.value }),
  });
  const save = async (field: Fields) => {
    const words = field("keywords")
      .split(/[,，、]/) // Chinese and Japanese keyboards type their own commas
      .filter((keyword) => keyword.trim());
    const start = field("start");
    const end = field("end");
    const hours = { start, end, time_zone: start || end ? field("zone") : "" };
    await savePreferences({
      keywords: "keywords" in edits ? words : undefined,
      quiet_hours: "start" in edits || "end" in edits || "zone" in edits ? hours : undefined,
    });
    setEdits((latest) => (latest === edits ? {} : latest));
    showSuccess(t("Preferences saved."));
  };
  return (
    <Form submit={t("Save preferences")} button={{ mr: "auto" }} onSubmit={save}>
      <TextInput
        {...input("keywords")}
        label={t("Keywords")}
        description={t("They notify you in the channels that you have joined. Separate them with commas.")}
      />
      <Group grow align="start">
        <TextInput {...input("start")} type="time" label={t("Quiet from")} />
        <TextInput {...input("end")} type="time" label={t("Quiet until")} />
      </Group>
      <TextInput {...input("zone")} label={t("Time zone")} list="time-zones" />
      <datalist id="time-zones">
        {Intl.supportedValuesOf("timeZone").map((name) => (
          <option key={name} value={name} />
        ))}
      </datalist>
    </Form>
  );
}

const nameOf = (name: string) => name || t("Unnamed device");

function Devices({ devices }: Pick<Account, "devices">) {
  return devices.map(({ id, name, created_at, failing }) => (
    <Group key={id} justify="space-between" wrap="nowrap">
      <div>
        {id === thisDevice() ? t("{name} (this device)", { name: nameOf(name) }) : nameOf(name)}
        <Text c="dimmed" size="xs">
          {failing
            ? t("Added {time}. Its push service refused the last notification.", {
                time: formatDateTime(created_at),
              })
            : t("Added {time}", { time: formatDateTime(created_at) })}
        </Text>
      </div>
      <ClickGuard flex="none">
        <ActionButton action={() => removeDevice(id)}>{t("Remove")}</ActionButton>
      </ClickGuard>
    </Group>
  ));
}
