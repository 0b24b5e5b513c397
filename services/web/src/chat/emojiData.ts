// Importing this module instead of the package leaves its two lookup tables out of the bundle.
export { gemoji } from "gemoji";
