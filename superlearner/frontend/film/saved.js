// The replay of a deployed protocol, without a kernel.
import { FilmView } from "./film.js";

/** @param {import("../generated/film.js").Replay} film */
export const create = (film) => new FilmView(film);
