import {
  type ComboboxItem,
  type CSSVariablesResolver,
  createTheme,
  type OptionsFilter,
  v8CssVariablesResolver,
} from "@mantine/core";
import { t } from "../i18n";
import { matchNames } from "../text/match";

/** The Content Security Policy requires this nonce on style elements. */
export const styleNonce = document.querySelector<HTMLElement>("meta[property=csp-nonce]")?.nonce ?? "";

const closeButtonProps = () => ({ "aria-label": t("Close") });

/** In a short window, a dropdown covers its button instead of leaving the screen. */
export const middlewares = { shift: { crossAxis: true, limiter: undefined } };

/** Makes every searchable select match as the other pickers do. */
const filter: OptionsFilter = ({ options, search, limit }) => {
  const match = (items: ComboboxItem[]) =>
    matchNames(
      items.map((item) => ({ item, name: item.label })),
      search,
    )
      .slice(0, limit)
      .map(({ item }) => item);
  const groups = options.filter((option) => "group" in option);
  const others = options.filter((option) => "value" in option);
  return [...match(others), ...groups.map((group) => ({ ...group, items: match(group.items) }))];
};

/** Call it after the language has loaded. */
export const createAppTheme = () =>
  createTheme({
    fontFamily: '"Inter Variable", system-ui, sans-serif',
    primaryColor: "yellow",
    primaryShade: 6,
    autoContrast: true,
    black: "#1b1e26",
    defaultRadius: "md",
    respectReducedMotion: true,
    headings: { fontWeight: "650" },
    colors: {
      dark: [
        "#e2e4ea",
        "#c0c4cf",
        "#a0a6b5",
        "#747b8c",
        "#373c49",
        "#2d313c",
        "#242831",
        "#1b1e26",
        "#16181f",
        "#111318",
      ],
    },
    components: {
      ActionIcon: { defaultProps: { variant: "subtle", color: "gray" } },
      Checkbox: { defaultProps: { radius: "sm" } },
      InputWrapper: { styles: { label: { marginBottom: 4 }, required: { display: "none" } } },
      Menu: {
        defaultProps: {
          shadow: "md",
          position: "bottom-end",
          middlewares,
          withInitialFocusPlaceholder: false,
          returnFocus: false, // keepFocus does that, unless the chosen item has moved the focus
        },
      },
      Modal: {
        defaultProps: {
          closeButtonProps: closeButtonProps(),
          padding: "lg",
          radius: "lg",
          // A transition would delay the focus by some frames, in which keys would go to the wrong field.
          transitionProps: { duration: 0 },
          returnFocus: false, // as for a menu
        },
        styles: { title: { fontWeight: 650 } },
      },
      MultiSelect: { defaultProps: { filter } },
      Notification: { defaultProps: { closeButtonProps: closeButtonProps(), withBorder: true } },
      Select: { defaultProps: { filter } },
      Text: { defaultProps: { size: "sm" } },
    },
  });

// Mantine's own values for these do not meet WCAG AA contrast.
const accessibleColors = {
  "--mantine-color-dimmed": "var(--muted)",
  "--mantine-color-placeholder": "var(--muted)",
  "--mantine-color-anchor": "var(--link)",
  "--mantine-color-error": "var(--bad)",
};

/** The "v8" colors are translucent, so that a light button suits each of the app's backgrounds. */
export const cssVariables: CSSVariablesResolver = (theme) => {
  const { variables, light, dark } = v8CssVariablesResolver(theme);
  return { variables, light: { ...light, ...accessibleColors }, dark: { ...dark, ...accessibleColors } };
};
