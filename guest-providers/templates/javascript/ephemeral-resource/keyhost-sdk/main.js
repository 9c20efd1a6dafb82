export const ephemeralResource = logged(app, "ephemeralResource");
