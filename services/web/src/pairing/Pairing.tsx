import { Button, Divider, Group, SegmentedControl, Stack, Text, TextInput } from "@mantine/core";
import { useEffect, useState } from "react";
import { encode } from "uqr";
import { t, tContext } from "../i18n";
import { relayUrl } from "../relay/http";
import { signIn } from "../relay/session";
import { CopyField, Form, showSuccess } from "../ui/actions";
import { describeError } from "../ui/format";
import { modals } from "../ui/modals";
import { Loading } from "../ui/states";
import { pair, parseCode } from "./session";

interface Props {
  /** The hex key to send. Without one, this browser signs in with the other device's key. */
  secretKey?: string;
  /** The link with which the other device's code was opened. */
  link?: string;
  onSignIn?(): void;
}

type Step =
  | { name: "connecting" }
  | { name: "showing"; code: string }
  | { name: "comparing"; digits: string; confirm?(): void }
  | { name: "failed"; message: string };

export default function Pairing({ secretKey, link, onSignIn }: Props) {
  // Each new object starts a session. Without text, this device shows a code.
  const [attempt, setAttempt] = useState<{ text?: string } | undefined>({ text: link });
  const [step, setStep] = useState<Step>({ name: "connecting" });
  useEffect(() => {
    if (!attempt) return;
    const controller = new AbortController();
    const confirm = async (digits: string) => {
      await new Promise<void>((resolve) => setStep({ name: "comparing", digits, confirm: resolve }));
      setStep({ name: "comparing", digits });
    };
    const run = async () => {
      const key = await pair({
        relayUrl: relayUrl(),
        secretKey,
        code: attempt.text ? parseCode(attempt.text) : undefined,
        signal: controller.signal,
        onCode: (code) => setStep({ name: "showing", code }),
        confirm,
      });
      modals.closeAll();
      if (secretKey) return showSuccess(t("The other device is signed in."));
      await signIn({ type: "key", secret: key });
      onSignIn?.();
    };
    setStep({ name: "connecting" });
    run().catch(
      (error) => controller.signal.aborted || setStep({ name: "failed", message: describeError(error) }),
    );
    return () => controller.abort();
  }, [attempt, secretKey]);

  const deny = () => {
    setAttempt(undefined);
    setStep({ name: "failed", message: t("The pairing was canceled. No key was transferred.") });
  };
  switch (step.name) {
    case "connecting":
      return <Loading />;
    case "showing":
      return <Offer code={step.code} sends={Boolean(secretKey)} onEnter={(text) => setAttempt({ text })} />;
    case "comparing":
      return <Comparison {...step} sends={Boolean(secretKey)} deny={deny} />;
    case "failed":
      return (
        <Stack>
          <Text role="alert" data-tone="bad">
            {step.message}
          </Text>
          <Button onClick={() => setAttempt({})}>{t("Start again")}</Button>
        </Stack>
      );
  }
}

function Offer({ code, sends, onEnter }: { code: string; sends: boolean; onEnter(text: string): void }) {
  const [target, setTarget] = useState("browser");
  // A phone's camera opens a link, but only an app reads a bare code.
  const asLink = sends && target === "browser";
  const text = asLink ? `${relayUrl()}#/pair/${code}` : code;
  const entry = (
    <Form
      submit={t("Use code")}
      button={{ variant: "default" }}
      onSubmit={(field) => parseCode(field("code")) && onEnter(field("code"))}
    >
      <TextInput name="code" label={t("Code from the other device")} autoComplete="off" required />
    </Form>
  );
  return (
    <Stack>
      {sends && (
        <SegmentedControl
          aria-label={t("The other device uses")}
          data={[
            { value: "browser", label: t("Browser") },
            { value: "app", label: t("Buzz app") },
          ]}
          value={target}
          onChange={setTarget}
        />
      )}
      <Text>
        {asLink && t("Scan this with the other device's camera, or open the link there.")}
        {sends && !asLink && t("Scan this with the Buzz app on the other device.")}
        {!sends &&
          t(
            "In a browser that is signed in, choose Pair a device in the account menu, and scan or enter its code here. In the Buzz app, scan this code.",
          )}
      </Text>
      <QrCode text={text} />
      <CopyField label={asLink ? t("Pairing link") : t("Pairing code")} value={text} />
      <Divider label={t("or")} />
      {entry}
    </Stack>
  );
}

function QrCode({ text }: { text: string }) {
  const { size, data } = encode(text, { border: 4 });
  const path = data.flatMap((row, y) => row.map((dark, x) => (dark ? `M${x} ${y}h1v1h-1z` : ""))).join("");
  return (
    <svg
      role="img"
      aria-label={t("QR code")}
      viewBox={`0 0 ${size} ${size}`}
      shapeRendering="crispEdges"
      style={{ width: 260, height: 260, alignSelf: "center", background: "white", borderRadius: 8 }}
    >
      <path d={path} fill="black" />
    </svg>
  );
}

interface ComparisonProps {
  digits: string;
  sends: boolean;
  /** Unset once the user has confirmed. */
  confirm?(): void;
  deny(): void;
}

function Comparison({ digits, sends, confirm, deny }: ComparisonProps) {
  return (
    <Stack>
      <Text>
        {sends
          ? t(
              "The other device will get your key and can act as you. Continue only if it is your own, is in front of you and shows this number:",
            )
          : t(
              "This browser will sign in with the other device's key. Continue only if it is your own and shows this number:",
            )}
      </Text>
      <Text
        role="status"
        aria-label={tContext("to compare when pairing", "Number")}
        ta="center"
        fz={34}
        fw={650}
        lts={4}
      >
        {digits}
      </Text>
      {confirm ? (
        <Group grow>
          <Button variant="default" onClick={deny}>
            {t("It's different")}
          </Button>
          <Button onClick={confirm}>{t("It's the same")}</Button>
        </Group>
      ) : (
        <Text c="dimmed" ta="center">
          {t("Now confirm on the other device.")}
        </Text>
      )}
    </Stack>
  );
}
