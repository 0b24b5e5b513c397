import { ActionIcon, Button, type ButtonProps, CopyButton, Stack, Text, TextInput } from "@mantine/core";
import { notifications } from "@mantine/notifications";
import { Check, Copy, type LucideIcon } from "lucide-react";
import { type ComponentProps, Fragment, type PropsWithChildren, type ReactNode, useState } from "react";
import { flushSync } from "react-dom";
import { t } from "../i18n";
import { Boundary } from "./Boundary";
import { ClickGuard } from "./ClickGuard";
import { describeError } from "./format";
import { modals } from "./modals";

export const showError = (error: unknown) =>
  void notifications.show({ color: "red", title: describeError(error), message: "" });

export const showSuccess = (title: string) => void notifications.show({ color: "green", title, message: "" });

export const showWarning = (title: string) =>
  void notifications.show({ color: "yellow", title, message: "", autoClose: false });

export function IconButton({
  icon: Icon,
  label,
  ...props
}: { icon: LucideIcon; label: string } & ComponentProps<"button">) {
  return (
    <ActionIcon aria-label={label} title={label} c="dimmed" {...props}>
      <Icon />
    </ActionIcon>
  );
}

/** Makes a Button with a label look like an IconButton. */
export const quietButton = {
  size: "compact-sm",
  variant: "subtle",
  color: "gray",
  c: "dimmed",
  fz: "xs",
  h: 28,
  px: 6,
  styles: { section: { marginInlineEnd: 4 } },
} satisfies ButtonProps;

/** Lets a Button of a fixed width grow in height, so that a long translation wraps. */
export const wrappingButton = {
  h: "auto",
  mih: "var(--button-height)",
  py: 4,
  styles: { label: { whiteSpace: "normal", lineHeight: 1.2 } },
} satisfies ButtonProps;

/** A button that shows progress while its action runs, and reports failures. */
export function ActionButton({ action, ...props }: ButtonProps & { action(): Promise<unknown> }) {
  const [busy, setBusy] = useState(false);
  const run = async () => {
    setBusy(true);
    await action().catch(showError);
    setBusy(false);
  };
  return <Button size="xs" variant="default" loading={busy} onClick={run} {...props} />;
}

/** Returns the trimmed value of the form field with the name. */
export type Fields = (name: string) => string;

interface FormProps extends PropsWithChildren {
  /** The label of the submit button. */
  submit: string;
  button?: ButtonProps;
  /** Puts the submit button in a ClickGuard. */
  irreversible?: boolean;
  onSubmit(field: Fields): unknown;
}

/** A form of uncontrolled inputs. If onSubmit fails, it shows the error until the user changes a field. */
export function Form({ submit, button, irreversible, onSubmit, children }: FormProps) {
  const Guard = irreversible ? ClickGuard : Fragment;
  const [state, setState] = useState<{ busy?: boolean; error?: string }>({});
  const [isTyped, setIsTyped] = useState(false);
  const run = async (form: HTMLFormElement) => {
    const data = new FormData(form);
    setState({ busy: true });
    try {
      await onSubmit((name) => String(data.get(name) ?? "").trim());
      setIsTyped(false);
      setState({});
    } catch (error) {
      setState({ error: describeError(error) });
      if (!form.offsetParent) showError(error); // the user has not waited for the result
    }
  };
  return (
    <form
      data-unsaved={isTyped ? "text" : undefined}
      onChange={({ target }) => {
        if (!target.matches("select, [type=checkbox], [type=radio]")) setIsTyped(true);
        if (state.error) setState({});
      }}
      onSubmit={(event) => {
        event.preventDefault();
        void run(event.currentTarget);
      }}
    >
      <Stack>
        {children}
        {state.error && (
          <Text role="alert" data-tone="bad">
            {state.error}
          </Text>
        )}
        <Guard>
          <Button type="submit" loading={state.busy} {...button}>
            {submit}
          </Button>
        </Guard>
      </Stack>
    </form>
  );
}

/** Opens a dialog and returns its ID. It renders at once, so that the next key already goes to the dialog. */
export const openDialog = (title: string, children: ReactNode) =>
  flushSync(() => modals.open({ title, children: <Boundary>{children}</Boundary> }));

interface FormDialog extends Pick<FormProps, "submit" | "onSubmit"> {
  title: string;
  body: ReactNode;
  destructive?: boolean;
  /** The label of a button that only closes the dialog, for a question whose Close would be ambiguous. */
  decline?: string;
}

/** Opens a form in a dialog, which closes when onSubmit succeeds. It returns the dialog's ID. */
export function openForm({ title, body, submit, destructive, decline, onSubmit }: FormDialog) {
  const submitAndClose = async (field: Fields) => {
    await onSubmit(field);
    modals.close(id);
  };
  const id: string = openDialog(
    title,
    <Form
      submit={submit}
      button={destructive ? { color: "red.9" } : {}}
      irreversible={destructive}
      onSubmit={submitAndClose}
    >
      {body}
      {decline && (
        <Button variant="default" data-autofocus onClick={() => modals.close(id)}>
          {decline}
        </Button>
      )}
    </Form>,
  );
  return id;
}

export function CopyIcon({ value }: { value: string }) {
  return (
    <CopyButton value={value}>
      {({ copied, copy }) => (
        <IconButton icon={copied ? Check : Copy} label={copied ? t("Copied") : t("Copy")} onClick={copy} />
      )}
    </CopyButton>
  );
}

/** A read-only value with a copy button. The dialog of a secret that is shown once asks before it is lost. */
export function CopyField({ label, value, once }: { label: string; value: string; once?: boolean }) {
  const [copied, setCopied] = useState<string>();
  return (
    <TextInput
      readOnly
      label={label}
      value={value}
      data-unsaved={once && copied !== value ? "secret" : undefined}
      rightSection={<CopyIcon value={value} />}
      rightSectionProps={{ onClick: () => setCopied(value) }}
      onCopy={() => setCopied(value)}
      onFocus={(event) => event.target.select()}
    />
  );
}
